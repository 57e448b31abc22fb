# The rpm and the apk. `pack` runs nFPM in a directory that has the installed files in root/.
name: edgevpn-swift
arch: ${ARCHITECTURE}
version: ${VERSION}
release: "1"
maintainer: ${MAINTAINER}
license: NOASSERTION
description: |
  Peer-to-peer mesh VPN that bootstraps a cluster from one token
contents:
  - {src: root/usr/bin/edgevpn-swift, dst: /usr/bin/edgevpn-swift}
  - {dst: /etc/edgevpn, type: dir, file_info: {mode: 0700}}
  - {dst: /etc/edgevpn/config.d, type: dir}
  - {src: root/etc/edgevpn/config.yaml, dst: /etc/edgevpn/config.yaml, type: config|noreplace}
  - {src: root/usr/share/bash-completion, dst: /usr/share/bash-completion}
  - {src: root/usr/share/fish, dst: /usr/share/fish}
  - {src: root/usr/share/zsh, dst: /usr/share/zsh}
  - {src: root/usr/share/man, dst: /usr/share/man}
  - {dst: /usr/share/licenses/edgevpn-swift, type: dir}
  - {src: contents.txt, dst: /usr/share/licenses/edgevpn-swift/contents.txt}
  - {src: root/usr/lib, dst: /usr/lib, packager: rpm}
  - {src: root/usr/share/edgevpn-swift/init.d, dst: /etc/init.d, packager: apk}
rpm:
  buildhost: localhost
apk:
  scripts:
    postupgrade: packaging/apk/post-upgrade
overrides:
  rpm:
    depends: [/bin/sh]
    recommends: [nftables]
    scripts:
      postinstall: packaging/rpm/post
      preremove: packaging/rpm/preun
      postremove: packaging/rpm/postun
  apk:
    scripts:
      postinstall: packaging/apk/post-install
      preremove: packaging/apk/pre-deinstall
