// The Redis version that the frontend reports. Client libraries use it to detect features.

/** Version whose commands and replies the frontend implements. */
export const REDIS_VERSION = "7.0.15";
