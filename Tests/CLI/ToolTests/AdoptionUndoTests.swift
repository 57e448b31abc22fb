import ClusterHost
import Foundation
import Installer
import ProcessSupport
import Testing

@Suite("Undoing an adoption") final class AdoptionUndoTests {
    private let root: String = NSTemporaryDirectory() + "undo-\(UUID())"
    private let data: String = "/var/lib/rancher/k3s/"
    private let state: String = "/var/lib/edgevpn/"
    private let gate: String = "/etc/systemd/system/k3s.service.d/90-edgevpn.conf"
    private let dropIn: String = "/etc/rancher/k3s/config.yaml.d/90-edgevpn.yaml"
    /// The files that both clusters have, as directory and name.
    private let shared: [(String, String)] = [
        ("server", "token"), ("server", "tls/server-ca.crt"), ("agent", "client-kubelet.crt"),
        ("agent", "kubelet.kubeconfig"), ("agent", "etc/flannel/net-conf.json"),
    ]
    private let operatorFiles: [String] = [
        "server/manifests/shop.yaml", "agent/etc/containerd/config.toml.tmpl",
        "agent/containerd/image", "storage/volume",
    ]

    init() throws {
        for (directory, name) in shared {
            try write(data + "\(directory)/\(name)", "adopted")
            try write(data + "\(directory).before-adoption/\(name)", "previous")
        }
        for path in operatorFiles { try write(data + path, "operator") }
        try write(data + "server/db/etcd/member/wal/0.wal", "adopted")
        try write(data + "server.before-adoption/db/state.db", "previous")
        for path in [gate, dropIn, state + "identity", state + "cluster/record"] { try write(path) }
        try write(state + "cluster.node-name", "shop\n")
    }

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func write(_ path: String, _ text: String = "") throws {
        try updateFile(root + path, Array(text.utf8))
    }

    private func read(_ path: String) -> String? {
        try? String(contentsOfFile: root + path, encoding: .utf8)
    }

    private func undo() throws {
        _ = try AdoptionUndo(root: root, stateDirectory: nil, k3sData: nil, k3sConfiguration: nil)
            .perform()
    }

    private var mayStart: Bool {
        let k3s = K3sSettings(
            dataDirectory: root + data, configDirectory: root + "/etc/rancher/k3s", interface: "")
        let verdict = UnitGate.verdict(directory: root + state + "cluster", k3s: k3s, role: .server)
        return if case .allowed = verdict { true } else { false }
    }

    private func expectPreviousData() {
        for (directory, name) in shared {
            #expect(read(data + "\(directory)/\(name)") == "previous", "\(name)")
            #expect(read(data + "\(directory).after-adoption/\(name)") == "adopted", "\(name)")
        }
        for path in operatorFiles { #expect(read(data + path) == "operator", "\(path)") }
        #expect(read(data + "server/db/state.db") == "previous")
        #expect(read(data + "server/db/etcd/member/wal/0.wal") == nil)
        #expect(read(data + "server.after-adoption/db/etcd/member/wal/0.wal") == "adopted")
        #expect([gate, dropIn, state + "cluster/record"].compactMap(read) == [])
        #expect(mayStart)
    }

    @Test("The previous data returns, the adopted data is kept, and a second run changes nothing")
    func undoExchangesData() throws {
        try undo()
        expectPreviousData()
        let files = try FileManager.default.subpathsOfDirectory(atPath: root).sorted()
        try undo()
        #expect(try FileManager.default.subpathsOfDirectory(atPath: root).sorted() == files)
    }

    @Test("K3s may not start after an undo that has failed midway, and the next run completes it")
    func interruptedUndoContinues() throws {
        // A directory in place of a temporary file fails the step after the data has moved.
        let obstacle = state + "cluster.undone.new"
        try write(obstacle + "/file")
        #expect(throws: CommandFailure.self) { try self.undo() }
        #expect(!mayStart)
        // The run may also have ended before its last rename.
        try write(data + "agent.before-adoption/kubelet.kubeconfig", "previous")
        for path in [obstacle, data + "agent/kubelet.kubeconfig"] {
            try FileManager.default.removeItem(atPath: root + path)
        }
        try undo()
        expectPreviousData()
    }

    @Test("Nothing changes on a machine whose previous data was deleted")
    func undoNeedsPreviousData() throws {
        for name in ["server", "agent"] {
            try FileManager.default.removeItem(atPath: root + data + name + ".before-adoption")
        }
        #expect(throws: CommandFailure.self) { try self.undo() }
        #expect(read(gate) == "" && read(data + "server/token") == "adopted")
    }
}
