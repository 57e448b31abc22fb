import ClusterHost
import Testing

@Suite("Advice about the command line of K3s") struct K3sCommandLineAdviceTests {
    @Test("An address flag must be removed, other flags must move, and systemd needs a reload")
    func adviceForConflictingFlags() {
        let command = "k3s server --node-ip 192.0.2.1 --token x --tls-san a"
        let edits =
            "edit the command line of the K3s service: remove `--node-ip`, move `--token` to config.yaml"
        #expect(commandLineAdvice(for: command, manager: .openrc) == edits)
        #expect(
            commandLineAdvice(for: command, manager: .systemd)
                == edits + ", then run `systemctl daemon-reload`")
        #expect(commandLineAdvice(for: "k3s server --tls-san a", manager: .systemd) == nil)
    }
}
