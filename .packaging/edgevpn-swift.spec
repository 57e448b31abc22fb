# `pack` defines package_version, maintainer and staged, the directory with the installed files.

# The binary is already stripped, and may be for another architecture.
%global __os_install_post %{nil}
%global _build_id_links none

Name: edgevpn-swift
Version: %{package_version}
Release: 1
Summary: Peer-to-peer mesh VPN that bootstraps a cluster from one token
License: NOASSERTION
Packager: %{maintainer}
AutoReqProv: no

%description
Machines that share a token discover each other without a coordination server,
connect over WireGuard, and get stable IP addresses and DNS names. One of them
then bootstraps an etcd or Kubernetes cluster, and the rest join it.

%install
cp -a "%{staged}/." %{buildroot}
rm -r %{buildroot}/usr/share/edgevpn-swift

%post
# $1 counts the installed versions: 1 for an installation, 2 for an upgrade, and 0 for a removal.
if [ -d /system/providers ]; then
    ln -sf /usr/bin/edgevpn-swift /system/providers/agent-provider-edgevpn-swift
fi
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    [ "$1" -eq 1 ] || systemctl try-restart edgevpn-swift.service
fi
if [ "$1" -eq 1 ]; then
    # The distribution's presets decide whether a new service is enabled.
    ! command -v systemctl >/dev/null || systemctl --no-reload preset edgevpn-swift.service
    echo "To join a mesh, run: edgevpn-swift install --token-file FILE"
fi
if [ -e /etc/edgevpn/installed-files ] && [ -e /usr/local/bin/edgevpn-swift ]; then
    echo "warning: an earlier installation in /usr/local stays in use instead of this package;" \
        "for the steps to switch, run: /usr/bin/edgevpn-swift install" >&2
fi
exit 0

%preun
[ "$1" -eq 0 ] || exit 0
! command -v systemctl >/dev/null || systemctl --no-reload disable edgevpn-swift.service edgevpn-swift-pair.service
[ ! -d /run/systemd/system ] || systemctl stop edgevpn-swift.service edgevpn-swift-pair.service
/usr/bin/edgevpn-swift uninstall --as-package
exit 0

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload
exit 0

%files
%defattr(-,root,root,-)
%dir /etc/edgevpn
%dir /etc/edgevpn/config.d
%config(noreplace) /etc/edgevpn/config.yaml
/usr/bin/edgevpn-swift
/usr/lib/systemd/system/*.service
/usr/share/bash-completion/completions/edgevpn-swift
/usr/share/fish/vendor_completions.d/edgevpn-swift.fish
/usr/share/zsh/site-functions/_edgevpn-swift
%doc /usr/share/man/man1/edgevpn-swift.1.gz
%license /usr/share/licenses/edgevpn-swift
