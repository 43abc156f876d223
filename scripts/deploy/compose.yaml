# Three-node Pontoon cluster on one machine, at http://localhost:7001 to 7003. In this folder, run:
#   mkdir secrets && openssl rand -out secrets/peer 32
#   deno task token me --roles read,write,admin --file "$PWD/secrets/tokens.json"
#   sudo chown -R 10001 secrets && docker compose up --build --wait
# The secrets are mounted as a folder, so the nodes see a replaced token file without a restart.
# By default each node may use 70% of the host's memory. Set --memory-max on each to at most a quarter of it.

name: pontoon

x-node: &node
  image: pontoon:latest
  pull_policy: never
  restart: unless-stopped
  # Allow time to transfer leadership and finish the requests in flight.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/tmp"]
  ulimits:
    nofile: 65536

services:
  n1:
    <<: *node
    # Only one service builds the image, because parallel builds of one tag can fail.
    build:
      context: ../..
      dockerfile: scripts/deploy/Dockerfile
    volumes:
      - n1:/data
      - ./secrets:/etc/pontoon:ro
    ports:
      - "127.0.0.1:7001:7001"
    command:
      - --name=n1
      - --http=0.0.0.0:7001
      - --advertise-http=localhost:7001
      - --peer=0.0.0.0:8001
      - --advertise-peer=n1:8001
      - --initial=n1=n1:8001,n2=n2:8001,n3=n3:8001
      - --secret-file=/etc/pontoon/peer
      - --token-file=/etc/pontoon/tokens.json

  n2:
    <<: *node
    volumes:
      - n2:/data
      - ./secrets:/etc/pontoon:ro
    ports:
      - "127.0.0.1:7002:7001"
    command:
      - --name=n2
      - --http=0.0.0.0:7001
      - --advertise-http=localhost:7002
      - --peer=0.0.0.0:8001
      - --advertise-peer=n2:8001
      - --initial=n1=n1:8001,n2=n2:8001,n3=n3:8001
      - --secret-file=/etc/pontoon/peer
      - --token-file=/etc/pontoon/tokens.json

  n3:
    <<: *node
    volumes:
      - n3:/data
      - ./secrets:/etc/pontoon:ro
    ports:
      - "127.0.0.1:7003:7001"
    command:
      - --name=n3
      - --http=0.0.0.0:7001
      - --advertise-http=localhost:7003
      - --peer=0.0.0.0:8001
      - --advertise-peer=n3:8001
      - --initial=n1=n1:8001,n2=n2:8001,n3=n3:8001
      - --secret-file=/etc/pontoon/peer
      - --token-file=/etc/pontoon/tokens.json

volumes:
  n1:
  n2:
  n3:
