#cloud-config
# Joins the mesh at first boot. Replace TOKEN, URL, and SHA256, which is in dist/SHA256SUMS.
#
# Any process that can query the cloud's metadata service can read the token.
write_files:
  - path: /root/edgevpn-setup/token
    permissions: "0600"
    content: TOKEN
runcmd:
  - |
    set -e
    cd /root/edgevpn-setup
    curl --fail --silent --show-error --location --retry 5 --output edgevpn-swift URL
    echo 'SHA256  edgevpn-swift' | sha256sum -c
    chmod 755 edgevpn-swift
    ./edgevpn-swift install --token-file token
    rm -r /root/edgevpn-setup
