/// A program that writes resolv.conf, and can be configured to write another file instead.
///
/// Each one repairs resolv.conf at the next boot if a power cut leaves the node's file on disk:
/// NetworkManager because its setting is in /run, and a DHCP client because its hook does.
package enum ResolvConfWriter: String, CaseIterable, Sendable {
    case networkManager = "NetworkManager"
    case dhcpcd
    case dhclient

    /// Exists while a node diverts a writer, and holds that node's tag. SELinux does not let a DHCP
    /// client enter the run directory.
    static let ownerFile: String = "\(RunDirectory.path)-resolv.conf.diverted"

    /// The sandbox of dhcpcd.service permits writing only here.
    private var stateDirectory: String {
        switch self {
        case .networkManager: "/var/lib/NetworkManager"
        case .dhcpcd: "/var/lib/dhcpcd"
        case .dhclient: "/var/lib/dhcp"
        }
    }

    /// The host's own resolv.conf, on disk.
    var savedFile: String { "\(stateDirectory)/resolv.conf.edgevpn-swift" }

    /// What the program writes instead of resolv.conf.
    var outputFile: String {
        self == .networkManager ? "\(ResolvConf.networkManagerDirectory)/resolv.conf" : savedFile
    }

    /// The directories in which a change may be a new ``outputFile``.
    static var outputDirectories: [String] {
        [ResolvConf.networkManagerDirectory, dhcpcd.stateDirectory, dhclient.stateDirectory]
    }

    /// The file that gets ``hook``. dhcpcd's may also have the administrator's commands.
    var hookFile: String {
        switch self {
        case .networkManager: "\(ResolvConf.networkManagerDirectory)/conf.d/edgevpn-swift.conf"
        case .dhcpcd: "/etc/dhcpcd.enter-hook"
        case .dhclient: "/etc/dhcp/dhclient-enter-hooks.d/edgevpn-swift"
        }
    }

    /// The client's script, and the call in it that ``hook`` intercepts.
    var script: (paths: [String], call: String)? {
        switch self {
        case .networkManager: nil
        case .dhcpcd:
            (
                ["/usr/lib/dhcpcd", "/lib/dhcpcd", "/usr/libexec"].map {
                    "\($0)/dhcpcd-hooks/20-resolv.conf"
                }, "change_file /etc/resolv.conf"
            )
        case .dhclient: (["/sbin/dhclient-script"], #"readlink -f "/etc/resolv.conf""#)
        }
    }

    private static let firstLine: String = "# BEGIN edgevpn-swift: removed when the node stops\n"
    private static let lastLine: String = "# END edgevpn-swift\n"

    /// The hooks change only the destination, so the client still composes the content, and an
    /// administrator's hook that disables the update still does.
    private var hook: String {
        switch self {
        case .networkManager: "[main]\nrc-manager=unmanaged\n"
        case .dhcpcd:
            shellHook(
                """
                change_file() {
                        [ "$1" != /etc/resolv.conf ] || set -- \(savedFile) "$2"
                        if comp_file "$1" "$2"; then rm -f "$2"; return 1; fi
                        cat "$2" >"$1"
                        rm -f "$2"
                    }
                """)
        case .dhclient:
            shellHook(
                """
                readlink() {
                        [ "$*" != "-f /etc/resolv.conf" ] || { echo \(savedFile); return; }
                        command readlink "$@"
                    }
                """)
        }
    }

    private func shellHook(_ function: String) -> String {
        """
        if [ -e \(Self.ownerFile) ]; then
            \(function)
        elif [ -f \(savedFile) ] && grep -qs '^\(ResolvConf.marker)' /etc/resolv.conf; then
            cat \(savedFile) >/etc/resolv.conf
        fi

        """
    }

    /// Returns the content of ``hookFile`` with the hook. It comes first, because the administrator's
    /// commands may return early.
    package func addingHook(to text: String) -> String {
        Self.firstLine + hook + Self.lastLine + Self.removingHook(from: text)
    }

    package static func removingHook(from text: String) -> String {
        guard let first = text.firstRange(of: firstLine),
            let last = text[first.upperBound...].firstRange(of: lastLine)
        else { return text }
        return String(text[..<first.lowerBound] + text[last.upperBound...])
    }
}
