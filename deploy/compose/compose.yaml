# An ensemble of three members on one machine:
#
#   docker compose up -d
#
# Clients on this machine connect to localhost:2181, localhost:2182 and localhost:2183. To let other machines
# connect, remove `127.0.0.1:` from the ports. docs/start/compose.md explains how to add and remove members.
x-member: &member
  image: ${ZABRA_IMAGE:-ensemble.dev/zabra:0.2.0}
  restart: unless-stopped
  stop_grace_period: 30s
  networks: [zabra]
  healthcheck:
    test: [CMD, /zabra, ready]
    interval: 5s
    timeout: 5s
    retries: 6

x-environment: &environment
  # The time zone of log lines.
  TZ: ${TZ:-UTC}
  # Lets `docker compose exec` find zabra.
  PATH: /
  # The first member that starts writes a random password for the superuser here.
  ZOO_SUPER_PASSWORD_FILE: /superuser/password
  # The same for the login that members require of each other.
  ZOO_MEMBER_LOGIN_FILE: /superuser/member-login
  # Without `;2181`: Curator would switch to these names, which only the containers can resolve.
  ZOO_SERVERS: >-
    server.1=zk1:2888:3888
    server.2=zk2:2888:3888
    server.3=zk3:2888:3888

services:
  zk1:
    <<: *member
    environment: {<<: *environment, ZOO_MY_ID: 1}
    ports: ["127.0.0.1:2181:2181"]
    volumes: ["zk1:/data", "superuser:/superuser"]
  zk2:
    <<: *member
    environment: {<<: *environment, ZOO_MY_ID: 2}
    ports: ["127.0.0.1:2182:2181"]
    volumes: ["zk2:/data", "superuser:/superuser"]
  zk3:
    <<: *member
    environment: {<<: *environment, ZOO_MY_ID: 3}
    ports: ["127.0.0.1:2183:2181"]
    volumes: ["zk3:/data", "superuser:/superuser"]

networks:
  zabra:
    name: zabra

volumes:
  superuser:
  zk1:
  zk2:
  zk3:
