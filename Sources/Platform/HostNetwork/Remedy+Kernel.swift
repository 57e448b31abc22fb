import MeshBase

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
