import Glibc
import LinuxIO
import MeshBase

/// Runs the kubelet: as `kubelet.service` if systemd has that unit, and otherwise as a supervised
/// child. Stopping the service also stops its pods, because the control plane is among them.
///
/// The unit gets a drop-in that lets it start only while a permit exists below /run. So after a
/// boot the kubelet, and with it etcd, waits until the node has checked the data on this machine.
final class KubeletService: InitSystem {
    /// `nil` if systemd runs the kubelet.
    private let child: SupervisedService?
    /// The executor's directory.
    private let directory: String
    /// The mesh interface.
    private let interface: String
    private var process: UnitProcess?

    private static let unit: String = "kubelet.service"
    private static let permit: String = "/run/edgevpn-kubelet-permit"
    private static let dropIn: String = "/etc/systemd/system/\(unit).d/90-edgevpn.conf"

    /// What the supervised child runs in place of the unit that kubeadm's packages install. kubeadm
    /// writes the kubelet's files only after this has started.
    static let command: [String] = [
        "sh", "-c",
        """
        until [ -s \(KubeadmFiles.kubeletFlags) ] && [ -s \(KubeadmFiles.kubeletConfiguration) ] &&
            { [ -s \(KubeadmFiles.kubeletKubeconfig) ] || [ -s \(KubeadmFiles.bootstrapKubeconfig) ]; }
        do sleep 1; done
        . \(KubeadmFiles.kubeletFlags)
        exec kubelet --config \(KubeadmFiles.kubeletConfiguration) \
        --kubeconfig \(KubeadmFiles.kubeletKubeconfig) \
        --bootstrap-kubeconfig \(KubeadmFiles.bootstrapKubeconfig) $KUBELET_KUBEADM_ARGS
        """,
    ]

    init(child: SupervisedService?, directory: String, interface: String) {
        self.child = child
        self.directory = directory
        self.interface = interface
    }

    func start(_ order: ServiceSpec) throws(HostFailure) {
        if let child { return try child.start(order) }
        let text = "[Unit]\nConditionPathExists=\(Self.permit)\n"
        if try updateFile(Self.dropIn, Array(text.utf8)) {
            chmod(Self.dropIn, 0o644)
            try systemctl("daemon-reload")
        }
        try writeFile(Self.permit, [])
        try systemctl("start", "--no-block", Self.unit)
    }

    func release() throws(HostFailure) { try child?.release() }

    func extend(to deadline: BootInstant) { child?.extend(to: deadline) }

    func stop() {
        // Without a record, a kubelet on this machine is not the mesh's.
        guard fileExists(HostPaths(directory: directory).record) else { return }
        if let child {
            child.stop()
        } else {
            removeFile(Self.permit)
            try? systemctl("stop", Self.unit)
        }
        Workloads.kubeadm(directory: directory, interface: interface).stop()
    }

    func adopt(unit: String) -> Bool { child?.adopt(unit: unit) ?? isRunning }

    /// The unit restarts in a loop until kubeadm has written its files, which counts as running.
    var isRunning: Bool {
        if let child { return child.isRunning }
        guard fileExists(Self.permit) else { return false }
        if process?.isRunning == true { return true }
        let shown = runProgram(
            "systemctl", ["show", "--property=ActiveState,Job,MainPID", Self.unit], limit: 90_000
        ).output
        let lines = Set(shown.split(separator: "\n"))
        process = UnitProcess(
            mainPID: lines.first { $0.hasPrefix("MainPID=") }?.drop { !$0.isNumber },
            unit: Self.unit)
        return lines.isDisjoint(with: ["ActiveState=inactive", "ActiveState=failed"])
            || !lines.contains("Job=")
    }

    func exitCause(logFile: String) -> String {
        child?.exitCause(logFile: logFile) ?? "see `journalctl -u \(Self.unit)`"
    }

    var processID: pid_t? { child?.processID }

    func forget() { child?.forget() }

    private func systemctl(_ arguments: String...) throws(HostFailure) {
        try runProgram("systemctl", arguments, limit: 90_000).require("systemctl \(arguments[0])")
    }
}

extension Workloads {
    /// - Parameter directory: the executor's directory.
    static func kubeadm(directory: String, interface: String) -> Workloads {
        Workloads(
            containerdSocket: "/run/containerd/containerd.sock",
            mountRoots: [KubeadmFiles.kubelet + "/pods", KubeadmFiles.kubelet + "/plugins"],
            devices: [PodNetwork.bridge], cniNetwork: PodNetwork.name, interface: interface,
            podNetworks: [try? PodNetwork.subnet(in: directory)].compactMap(\.self))
    }
}
