#!/bin/sh
# Installs the binary in this directory as a service. Accepts the options of `edgevpn-swift install`, such as
# --token-file FILE. To remove the service, run `edgevpn-swift uninstall`.
set -eu
exec "$(dirname "$0")/edgevpn-swift" install "$@"
