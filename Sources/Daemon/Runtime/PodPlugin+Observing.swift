import LinuxIO
import MeshNode
import NetAddress

extension PodPlugin {
    /// The route protocols of BIRD and of Calico's Felix.
    private static let calicoProtocols: Set<UInt8> = [12, 80]
    /// The prefix lengths of Calico's default IPv4 and IPv6 blocks.
    private static let calicoBlockLengths: Set<Int> = [26, 122]

    /// Recognizes a plugin by its interfaces and routes.
    ///
    /// - Parameter overlay: the index of the mesh interface.
    package static func observe(
        _ links: [NetworkInterface], _ routes: [KernelRoute], overlay: UInt32?
    ) -> PodPlugin? {
        func link(_ names: String...) -> NetworkInterface? {
            links.first { names.contains($0.name) }
        }
        if link("cilium_host") != nil {
            return PodPlugin(.cilium, tunnel: link("cilium_vxlan", "cilium_geneve")?.name)
        }
        if let vxlan = link("vxlan.calico", "vxlan-v6.calico") {
            // In eBPF mode the device has no parent.
            let isOutside = vxlan.lower != nil && vxlan.lower != overlay
            return PodPlugin(.calico, tunnel: vxlan.name, bypassesMesh: isOutside)
        }
        let routed = routes.filter { calicoProtocols.contains($0.origin.number) }
        if let ipip = link("tunl0"),
            let gateway = routed.first(where: { $0.uses(ipip.index) })?.hops.first?.gateway
        {
            let mesh = links.first { $0.index == overlay }?.addresses ?? []
            return PodPlugin(
                .calico, tunnel: ipip.name,
                bypassesMesh: !mesh.contains { $0.prefix.contains(gateway) })
        }
        // Neither sign is enough alone: BIRD has other uses, and Canal routes with flannel.
        let hasPods = links.contains { $0.name.hasPrefix("cali") }
        let isCalico = routed.contains {
            hasPods || $0.uses(overlay) && calicoBlockLengths.contains($0.destination.length)
        }
        return isCalico ? PodPlugin(.calico, tunnel: nil) : nil
    }
}
