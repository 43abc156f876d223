// A node's settings, as its log and `GET /cluster/settings` show them.

/** A flag's value. It is null if the flag is absent and has no default. */
export type SettingValue = string | number | boolean | readonly string[] | null;

/** The values in force, by the name of their flag without dashes. They contain no secret. */
export type Settings = Readonly<Record<string, SettingValue>>;

/** The response of `GET /cluster/settings`. */
export interface SettingsView {
  readonly name: string;
  readonly settings: Settings;
}
