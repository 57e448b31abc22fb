# Two alternative ways to run a node. Load the image, save the mesh's token to ./token, and start one of them:
#
#     docker compose up --detach node
#     docker compose exec node edgevpn-swift status
services:
  # Connects the whole host to the mesh.
  node:
    image: localhost/edgevpn-swift:0.6.0
    restart: unless-stopped
    network_mode: host
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    environment:
      EDGEVPN_TOKEN_FILE: /run/secrets/token
      # A container cannot configure its host's resolver.
      EDGEVPN_DNS_INTEGRATION: "off"
    secrets: [token]
    volumes: ["node:/var/lib/edgevpn"]

  # Needs no privileges. Applications on the host reach members through the proxy.
  # The token must be readable by this user: chown 65532 token
  proxy:
    image: localhost/edgevpn-swift:0.6.0
    restart: unless-stopped
    network_mode: host
    user: "65532:65532"
    cap_drop: [ALL]
    read_only: true
    environment:
      EDGEVPN_TOKEN_FILE: /run/secrets/token
      EDGEVPN_INTERFACE: none
      EDGEVPN_PROXY: 127.0.0.1:1080
    secrets: [token]
    volumes: ["proxy:/var/lib/nonroot"]

secrets:
  token:
    file: ./token

# A volume holds the node's identity.
volumes:
  node:
  proxy:
