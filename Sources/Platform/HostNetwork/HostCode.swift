import MeshBase
import MeshNode

/// The codes of findings about the host, in addition to those in ``DoctorCode``.
package enum HostCode: String, FindingCode {
    /// The kernel lacks a [build option](docs/reference/kernels.md#build-options). It is a problem
    /// if a configured feature needs that option. (problem, note)
    case kernelFeatureMissing = "kernel-feature-missing"
    /// The firewall drops this machine's connections to the mesh, or the node's own UDP packets. It
    /// is a problem if it drops the connections and has no rule for the interface. (problem, note)
    case outputBlocked = "output-blocked"
    /// A strict `rp_filter` keeps the node from using a standby uplink. (note)
    case standbyUplinkFiltered = "standby-uplink-filtered"
    /// A machine that uses an exit node cannot accept TCP or pings from the Internet. (note)
    case inboundTCPBlocked = "inbound-tcp-blocked"
    /// Containers on Docker's default bridge bypass systemd-resolved, so they cannot resolve mesh
    /// names. (note)
    case dockerWithoutMeshNames = "docker-without-mesh-names"

    package var section: String {
        self == .dockerWithoutMeshNames ? "names" : HostSection.interface.rawValue
    }
}

/// The sections of `doctor` that list findings about the host. One code can appear in several.
package enum HostSection: String, Hashable, Sendable {
    case interface, routes, exit, firewall, pods
}

extension Diagnostic {
    package func concerns(_ section: HostSection) -> Bool { self.section == section.rawValue }

    func listed(under section: HostSection) -> Diagnostic {
        var finding = self
        finding.section = section.rawValue
        return finding
    }
}

extension Remedy {
    static let readKernelLog: Remedy = Remedy(.manual("check `dmesg` for details"))
}

extension Remedy.Action {
    /// Sets sysctls now and at every boot. The file's name sorts after those that it must override.
    static func setPermanently(_ sysctls: [Sysctl]) -> Remedy.Action {
        let settings = sysctls.map { "\($0.name)=\($0.value)" }.joined(separator: " ")
        let print = sysctls.count == 1 ? "echo" : #"printf '%s\n'"#
        return .shell(
            "sysctl -w \(settings) && \(print) \(settings) >> /etc/sysctl.d/zz-edgevpn.conf")
    }
}
