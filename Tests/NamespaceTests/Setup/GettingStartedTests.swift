import Foundation
import Prerequisites
import Testing

/// Runs the README and the getting-started pages, each on three fresh machines without Internet:
///
///     alpha, beta, gamma   192.168.60.1 to .3 on lan0, each with its own /etc, /usr, /var and /run
///     build                has the checkout, and no network
///     switch               192.168.60.254, their gateway and DNS server
///
/// Commands run as they are written. These programs are replaced by scripts in
/// Tests/Support/DocumentationStandIns:
///
///     .scripts/dist   `dist` packs the binary under test instead of building one
///     apt             `bin/apt` runs dpkg, and leaves out Debian's etcd packages
///     systemctl       `bin/systemctl` runs the unit's ExecStart line without systemd
///     scp             `bin/scp` copies into the other machine's home directory
///     curl            `bin/curl` returns an installer for the K3s stand-in
///
/// Tests/FreshMachines/tutorial runs the etcd tutorial with the real apt and systemd.
@Suite("Getting-started pages", .needsLab)
struct GettingStartedTests {
    /// These commands fetch or build the project. ``demo()`` runs what `.scripts/demo` runs after its
    /// build, and `.scripts/test` runs this test.
    private static let notRun: Set<String> = [
        "git clone URL edgevpn-swift && cd edgevpn-swift", "sudo .scripts/demo",
        "sudo .scripts/test", ".scripts/test quick Ledger",
    ]

    @Test(
        "The commands of a page succeed and print what the page shows",
        arguments: [
            "README.md", "docs/getting-started/install.md", "docs/getting-started/first-mesh.md",
            "docs/getting-started/first-k3s-cluster.md",
            "docs/getting-started/first-etcd-cluster.md",
        ])
    func page(_ path: String) async throws {
        let session = try DocumentedSession(
            markdown: String(contentsOf: checkout.appending(path: path), encoding: .utf8)
        )
        try #require(!session.commands.isEmpty)
        #expect(Set(session.shellLines).subtracting(Self.notRun) == [])
        try await withLab(.cluster(machines: 3)) { lab in
            let site = try await TutorialSite(lab: lab)
            for command in session.commands {
                guard command.text != ".scripts/dist" else {
                    #expect(command.location == "build" && command.shown == ["..."])
                    continue
                }
                for machine in try site.machines(at: command.location) {
                    try await machine.check(command)
                }
            }
        }
    }

    @Test("The README's demo passes all of its steps")
    func demo() async throws {
        try await withLab(.cluster(machines: 3)) { lab in
            let run = try LabProcess.start([try Lab.binary(), "demo"], in: lab.directory)
            let status = try await run.end(within: .seconds(300))
            #expect(status == 0, "\(run.output)")
            let lines = run.output.split(separator: "\n")
            #expect(lines.count { $0.contains("each with its own API") } == 1, "\(run.output)")
        }
    }

    @Test(
        "Output matches a page only if it differs in just IDs, addresses and times",
        arguments: [
            (["3 servers", "beta (c05c7410) at 10.1.2.3:41641, 2 ms"], true),
            (["...", "3 servers"], true),
            (["beta (0badf00d) at [fe80::1%2]:35974, 0.41 ms", "3 servers"], true),
            (["beta ...", "3 servers"], true),
            (["gamma ...", "3 servers"], false),
            (["beta ...", "2 servers"], false),
            (["beta ..."], false),
            (["...", "3 servers", "beta ..."], false),
            ([], false),
        ] as [([String], Bool)])
    func comparison(_ shown: [String], _ isMatch: Bool) {
        let command = DocumentedCommand(location: "alpha", text: "status", shown: shown)
        #expect(
            command.matches("beta (80800f8b) at 10.9.8.7:50000,  17 ms\n3 servers\n") == isMatch)
    }
}

/// The three machines that the pages are written for.
private struct TutorialSite {
    private static let standIns = checkout.appending(path: "Tests/Support/DocumentationStandIns")
        .path

    private var all: [TutorialMachine] = []
    private let build: TutorialMachine

    init(lab: Lab) async throws {
        try Lab.requireTool("dpkg-deb", package: "dpkg")
        try Lab.requireTool("etcd", package: "etcd-server")
        var hosts: [LabHost] = []
        for name in ["alpha", "beta", "gamma"] { hosts.append(try await lab.host(name)) }
        let router = try await lab.lan("lan0", hosts)
        try await router.ip("addr add 192.168.60.254/24 dev hub")
        try await router.start(["\(Self.standIns)/router"]).waitForOutput("listening")
        try await router.run(
            ["\(Self.standIns)/dist", try Lab.binary(), "\(lab.directory)/usb"], within: waitLimit)
        build = try await TutorialMachine(host: lab.host("build"), boot: "\(Self.standIns)/boot")
        try await build.check(
            DocumentedCommand(
                location: "build",
                text: "mkdir dist && ln -s \(try Lab.binary()) dist/edgevpn-swift"))
        for (index, host) in hosts.enumerated() {
            try await host.ip("addr add 192.168.60.\(index + 1)/24 dev lan0")
            try await host.ip("route add default via 192.168.60.254")
            all.append(try await TutorialMachine(host: host, boot: "\(Self.standIns)/boot"))
        }
    }

    func machines(at location: String) throws -> [TutorialMachine] {
        if location == "build" { return [build] }
        let selected = all.filter { location == "every" || $0.host.name == location }
        guard !selected.isEmpty else { throw LabFailure("no machine is called \(location)") }
        return selected
    }
}

private struct TutorialMachine {
    /// Commands that only report state. They may be repeated while the mesh converges, because the
    /// test types faster than a reader.
    private static let reports = [
        "edgevpn-swift status", "edgevpn-swift peers", "edgevpn-swift doctor",
        "edgevpn-swift cluster status", "edgevpn-swift ping", "ping ", "k3s kubectl get",
        "kubectl get",
    ]

    let host: LabHost
    /// The process that holds the machine's mount and UTS namespaces.
    private let holder: LabProcess

    private var directory: String { "\(host.lab.directory)/\(host.name)" }

    init(host: LabHost, boot: String) async throws {
        let holder = try host.start([
            "unshare", "--mount", "--uts", boot, host.lab.directory, host.name,
        ])
        try await eventually("\(host.name) has booted") {
            guard holder.exitCode == nil else { throw LabFailure(holder.output) }
            return Lab.contents(of: "/proc/\(holder.identifier)/comm") == "sleep\n"
        }
        self.host = host
        self.holder = holder
    }

    /// Runs `command` in a new root shell, and compares its output with the page.
    func check(_ command: DocumentedCommand) async throws {
        let isReport = Self.reports.contains { command.text.hasPrefix($0) }
        let deadline = ContinuousClock.now + .seconds(isReport ? 20 : 0)
        var result = try await run(command.text)
        while result.status != 0 || !command.matches(result.output), .now < deadline {
            try await Task.sleep(for: .milliseconds(500))
            result = try await run(command.text)
        }
        let transcript = "\(host.name)# \(command.text)\n\(result.output)"
        guard result.status == 0 else {
            throw LabFailure("exit code \(result.status): \(transcript)")
        }
        if !command.matches(result.output) {
            Issue.record("\(transcript)\nThe page shows:\n\(command.shown.joined(separator: "\n"))")
        }
    }

    private func run(_ text: String) async throws -> (status: Int32, output: String) {
        try await host.attempt(
            [
                "nsenter", "--mount", "--uts", "--target", "\(holder.identifier)", "env",
                "--unset=XDG_CONFIG_HOME",
                "HOME=\(directory)/home", "TEST_K3S=\(standInK3s)", "sh", "-c", "cd; \(text)",
            ], within: .seconds(240))
    }
}
