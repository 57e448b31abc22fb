import ClusterHost
import ClusterModel
import Prerequisites
import Testing

@Suite("K3s' effective configuration") struct K3sEffectiveConfigTests {
    private let scratch = ScratchDirectory()

    private func put(_ name: String, _ text: String = "") throws {
        try updateFile(scratch.path + "/" + name, Array(text.utf8))
    }

    private func unit(_ flags: String, variables: String = "", state: String = "inactive") throws
        -> K3sLaunch
    {
        let text = """
            ExecStart={ path=/usr/local/bin/k3s ; argv[]=/usr/local/bin/k3s server \(flags) ; pid=0 }
            Environment=K3S_DATA_DIR= "OTHER=a b"
            EnvironmentFiles=/etc/default/k3s (ignore_errors=yes)
            EnvironmentFiles=/etc/systemd/system/k3s.service.env (ignore_errors=yes)
            ActiveState=\(state)
            """
        let launch = K3sLaunch(unit: "k3s", systemdProperties: text) {
            $0.hasSuffix(".env") ? variables : nil
        }
        return try #require(launch)
    }

    private func settings(_ launch: K3sLaunch) -> K3sSettings {
        var k3s = K3sSettings(
            dataDirectory: scratch.path + "/data", configDirectory: scratch.path + "/etc",
            interface: "", processManager: .systemd)
        k3s.launches = { [launch] }
        return k3s
    }

    @Test(
        "A flag overrides the files, which override a variable",
        arguments: [
            ("--data-dir /flag --debug", "K3S_DATA_DIR=/variable", "data-dir: /file", "/flag"),
            ("--debug", "K3S_DATA_DIR=/variable", "data-dir: /file", "/file"),
            ("", "# it's here\nK3S_DATA_DIR='/variable'", "", "/variable"),
            ("--data-dir=/a -d /my ssd/ --debug", "", "", "/my ssd"),
            ("$ARGS", "ARGS=--debug --data-dir /words", "", "/words"),
            ("--data-dir=${DISK}/k3s", "DISK=\"/ssd\"", "", "/ssd/k3s"),
        ])
    func precedence(flags: String, variables: String, file: String, expected: String) throws {
        try put("etc/config.yaml.d/10-own.yaml", file)
        #expect(settings(try unit(flags, variables: variables)).configuredDataDirectory == expected)
    }

    @Test("Flags that override the node's drop-in are reported, without their values")
    func conflictingFlags() throws {
        try settings(try unit("--debug", variables: "")).checkFlags(of: "k3s")
        let k3s = settings(try unit("--node-ip 10.0.0.1 --token=secret", variables: ""))
        let failure = #expect(throws: HostFailure.self) { try k3s.checkFlags(of: "k3s") }
        #expect(failure?.description == "k3s has --node-ip, --token")
    }

    @Test("OpenRC's arguments are read as the installer and Kairos write them")
    func openRC() {
        let script = """
            # The installer's file
            command_args="server \\
            \t'--data-dir' \\
            \t'/ssd' \\
                >>/var/log/k3s.log 2>&1"
            """
        let installed = K3sLaunch(unit: "k3s", openRCScripts: [script])
        #expect(settings(installed).configuredDataDirectory == "/ssd")
        let later = "export OPTS='-d /other'\ncommand_args=\"agent ${OPTS} >>/log 2>&1\""
        let changed = K3sLaunch(unit: "k3s", openRCScripts: [script, later])
        #expect(changed.arguments == ["agent", "-d", "/other"])
    }

    @Test("A K3s is foreign if it runs or has data anywhere, unless the node has configured it")
    func foreign() throws {
        #expect(settings(try unit("", state: "active")).isForeign)
        let moved = settings(try unit("--data-dir \(scratch.path)/ssd", state: "activating"))
        #expect(!moved.isForeign)
        try put("ssd/server/db/state.db")
        #expect(moved.isForeign)
        let verdict = UnitGate.verdict(directory: scratch.path + "/none", k3s: moved, role: .server)
        #expect(verdict == .allowed("this mesh does not manage the K3s on this machine"))

        try put("own.yaml", "data-dir: \(scratch.path)/ssd")
        #expect(
            settings(try unit("", variables: "K3S_CONFIG_FILE=\(scratch.path)/own.yaml")).isForeign)
        try put("etc/config.yaml.d/90-edgevpn.yaml")
        let own = settings(try unit("", state: "active"))
        #expect(!moved.isForeign && !own.isForeign)
    }

    @Test("The node does not start a service that would use other data or other files")
    func conflictingService() throws {
        try put("etc/config.yaml", "data-dir: /overridden-by-the-drop-in")
        try settings(try unit("-c \(scratch.path)/etc/config.yaml")).checkService("k3s")
        try settings(try unit("--data-dir \(scratch.path)/data/")).checkService("k3s")
        for flags in ["--data-dir /ssd", "--config /ssd/k3s.yaml"] {
            let k3s = settings(try unit(flags + " --token secret"))
            let failure = #expect(throws: HostFailure.self) { try k3s.checkService("k3s-agent") }
            #expect(failure?.description.contains("/ssd") == true)
            #expect(failure?.description.contains("secret") == false)
        }
    }

    @Test("The data stays in use when the unit no longer has its flag")
    func directoryOfTheDropIn() throws {
        try put("etc/config.yaml.d/90-edgevpn.yaml", "data-dir: \(scratch.path)/ssd")
        let k3s = settings(try unit(""))
        #expect(k3s.configuredDataDirectory == scratch.path + "/data")
        try put("ssd/agent/kubelet.kubeconfig")
        #expect(k3s.configuredDataDirectory == scratch.path + "/ssd")
        var moved = settings(try unit("--data-dir \(scratch.path)/other"))
        #expect(moved.configuredDataDirectory == scratch.path + "/ssd", "the data has not moved")
        try put("other/agent/kubelet.kubeconfig")
        #expect(moved.configuredDataDirectory == scratch.path + "/other")
        moved.processManager = .supervise
        #expect(moved.configuredDataDirectory == scratch.path + "/ssd", "the unit is not in use")
    }
}
