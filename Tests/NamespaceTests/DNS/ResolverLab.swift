import Foundation
import Glibc
import Testing

/// A machine with a private /etc and /run, and one kind of resolver manager. The upstream at
/// 192.0.2.53 resolves every name to 192.0.2.7 and 2001:db8::7, except for one LAN name.
///
/// /etc is on disk and survives ``rebooted()``. /run and all processes do not.
struct ResolverLab: Sendable {
    enum Manager: String, CaseIterable, Sendable {
        case resolved, resolvedUplink, openresolv, debianResolvconf, file, networkManager

        /// The value for `--dns-integration`.
        var method: String {
            switch self {
            case .resolved: "resolved"
            case .openresolv, .debianResolvconf: "resolvconf"
            case .file, .networkManager, .resolvedUplink: "file"
            }
        }

        /// How doctor describes it while a node runs.
        var words: String {
            switch self {
            case .resolved: "is managed by systemd-resolved"
            case .openresolv, .debianResolvconf: "is managed by resolvconf"
            case .file, .networkManager, .resolvedUplink: "is overridden while the node runs"
            }
        }
    }

    /// The address that the upstream returns for every name.
    static let elsewhere = "2001:db8::7"

    let manager: Manager
    let machine: MeshMachine
    private let root: LabProcess
    private let others: [LabProcess]

    /// Where packages are unpacked instead of installed. systemd-resolved and both resolvconfs
    /// would take over the host's resolver.
    static let packages = "/opt/edgevpn-test-packages"

    /// Installs and boots the machine.
    init(_ manager: Manager, _ machine: MeshMachine) async throws {
        self = try await ResolverLab(booting: manager, machine)
        try await eventually("names are resolved before the node is there") {
            try await lookUp("www.example.com") == ResolverLab.elsewhere
        }
    }

    /// Simulates a power cut: kills all processes and boots again from the same disk.
    func rebooted() async throws -> ResolverLab {
        for process in others.reversed() + [root] {
            process.send(SIGKILL)
            try await process.end(within: waitLimit)
        }
        return try await ResolverLab(booting: manager, machine)
    }

    private init(booting manager: Manager, _ machine: MeshMachine) async throws {
        self.manager = manager
        self.machine = machine
        // Use the prefix of state directories, which are removed with the lab.
        let disk = "\(machine.directory)/state-disk-\(machine.name)"
        let boot = """
            set -e
            # Links are new after a boot. systemd-resolved asks nobody while none is up.
            ip link delete net0 2>/dev/null || true
            ip link add net0 type veth peer name net1
            ip link set net1 up
            \(ResolverLab.addresses(manager))
            mount -t tmpfs none /run
            if [ ! -d \(disk) ]
            then
                mkdir \(disk)
                cp -a /etc/. \(disk)
                mount --bind \(disk) /etc
                rm -f /etc/resolv.conf
                echo 'systemd-resolve:x:64999:64999::/:/bin/false' >>/etc/passwd
                echo 'systemd-resolve:x:64999:' >>/etc/group
                echo 'hosts: files dns' >/etc/nsswitch.conf
                \(ResolverLab.installation(manager))
            else
                mount --bind \(disk) /etc
            fi
            mkdir -p /run/dbus /run/systemd/resolved.conf.d /run/systemd/resolve
            chown 64999:64999 /run/systemd/resolve
            \(ResolverLab.bootScript(manager))
            echo prepared
            exec sleep infinity
            """
        let script = try machine.host.lab.file("world-\(machine.name).sh", boot)
        let root = try machine.host.start([
            "unshare", "-m", "--propagation", "private", "sh", script,
        ])
        try await root.waitForOutput("prepared")
        self.root = root
        func start(_ arguments: [String]) throws -> LabProcess {
            try machine.host.start(["nsenter", "-t", "\(root.identifier)", "-m"] + arguments)
        }
        var others = [
            try start([
                "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                "--no-resolv", "--no-hosts", "--bind-interfaces", "--listen-address=192.0.2.53",
                "--address=/#/192.0.2.7", "--address=/#/\(ResolverLab.elsewhere)",
                "--address=/nas.lan/192.168.7.7", "--address=/nas.lan/fd07::7",
            ])
        ]
        switch manager {
        case .resolved, .resolvedUplink:
            others.append(try await ResolverLab.startBus(machine, start))
            others.append(
                try start([
                    "\(ResolverLab.packages)/systemd-resolved/lib/systemd/systemd-resolved"
                ]))
        case .networkManager:
            others.append(try await ResolverLab.startBus(machine, start))
            others.append(try start(["/usr/local/sbin/NetworkManager", "--no-daemon"]))
        case .openresolv, .debianResolvconf, .file: break
        }
        try await eventually("the machine has a resolv.conf") {
            if let ended = others.first(where: { $0.exitCode != nil }) {
                throw LabFailure("a service ended\n\(ended.output)")
            }
            let test = try start(["test", "-s", "/etc/resolv.conf"])
            return try await test.end(within: waitLimit) == 0
        }
        self.others = others
    }

    /// NetworkManager does not manage an interface that already has an address.
    private static func addresses(_ manager: Manager) -> String {
        manager == .networkManager
            ? "ip address replace 192.0.2.53/32 dev lo"
            : "ip link set net0 up; ip address add 192.0.2.53/24 dev net0"
    }

    /// Returns a script that emulates installing the manager's package.
    private static func installation(_ manager: Manager) -> String {
        switch manager {
        case .file:
            "printf 'search corp.example\\nnameserver 192.0.2.53\\noptions edns0\\n' >/etc/resolv.conf"
        case .networkManager:
            """
            mkdir -p /etc/NetworkManager/system-connections
            printf '[main]\\nplugins=keyfile\\nno-auto-default=*\\nauth-polkit=false\\n' \
                >/etc/NetworkManager/NetworkManager.conf
            cat >/etc/NetworkManager/system-connections/net0.nmconnection <<'END'
            [connection]
            id=net0
            type=ethernet
            interface-name=net0
            [ipv4]
            method=manual
            address1=192.0.2.10/24
            dns=192.0.2.53;
            [ipv6]
            method=disabled
            END
            chmod 600 /etc/NetworkManager/system-connections/net0.nmconnection
            """
        case .openresolv: "echo 'resolv_conf=/etc/resolv.conf' >/etc/resolvconf.conf"
        case .debianResolvconf:
            """
            rm -rf /etc/resolvconf
            cp -a \(packages)/resolvconf/etc/resolvconf /etc/resolvconf
            sed -i 's#/lib/resolvconf/#\(packages)/resolvconf/lib/resolvconf/#g' \
                /etc/resolvconf/update.d/libc
            ln -s ../run/resolvconf/resolv.conf /etc/resolv.conf
            """
        case .resolvedUplink: "ln -s /run/systemd/resolve/resolv.conf /etc/resolv.conf"
        case .resolved: "ln -s /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf"
        }
    }

    /// Returns a script that emulates the manager's boot-time setup.
    private static func bootScript(_ manager: Manager) -> String {
        switch manager {
        case .file: ""
        case .networkManager:
            """
            # Where /sys cannot be written NetworkManager does without udev.
            mount -o remount,bind,ro /sys
            mount -t tmpfs none /var/lib
            mount -t tmpfs none /usr/local/sbin
            for program in /usr/sbin/NetworkManager /usr/bin/nmcli
            do
                at=/usr/local/sbin/${program##*/}
                echo '#!/bin/sh' >$at
                echo LD_LIBRARY_PATH=$(echo \(packages)/libn*/usr/lib/* | tr ' ' :) \
                    exec \(packages)/network-manager$program '"$@"' >>$at
                chmod 755 $at
            done
            """
        case .openresolv:
            """
            mount -t tmpfs none /usr/local/sbin
            sed 's#^LIBEXECDIR=.*#LIBEXECDIR=\(packages)/openresolv/lib/resolvconf#' \
                \(packages)/openresolv/sbin/resolvconf >/usr/local/sbin/resolvconf
            chmod 755 /usr/local/sbin/resolvconf
            echo 'nameserver 192.0.2.53' | /usr/local/sbin/resolvconf -a eth0
            """
        case .debianResolvconf:
            """
            mount -t tmpfs none /usr/local/sbin
            sed 's#/lib/resolvconf/#\(packages)/resolvconf/lib/resolvconf/#g' \
                \(packages)/resolvconf/sbin/resolvconf >/usr/local/sbin/resolvconf
            chmod 755 /usr/local/sbin/resolvconf
            mkdir -p /run/resolvconf/interface
            /usr/local/sbin/resolvconf --enable-updates
            echo 'nameserver 192.0.2.53' | /usr/local/sbin/resolvconf -a eth0.inet
            """
        case .resolved, .resolvedUplink:
            """
            printf '[Resolve]\\nDNS=192.0.2.53\\nFallbackDNS=\\nDNSSEC=no\\n' \
                >/run/systemd/resolved.conf.d/test.conf
            """
        }
    }

    private static func startBus(
        _ machine: MeshMachine, _ start: ([String]) throws -> LabProcess
    ) async throws -> LabProcess {
        // The packaged policy refers to users that do not exist here.
        let types = ["method_call", "method_return", "error", "signal"]
        let rules = types.map { #"<allow send_type="\#($0)"/><allow receive_type="\#($0)"/>"# }
        let policy = try machine.host.lab.file(
            "bus.conf",
            """
            <busconfig><type>system</type>
            <listen>unix:path=/run/dbus/system_bus_socket</listen><auth>EXTERNAL</auth>
            <policy context="default"><allow user="*"/><allow own="*"/>
            <allow send_destination="*"/>\(rules.joined())</policy></busconfig>
            """)
        let bus = try start(["dbus-daemon", "--config-file=\(policy)", "--nofork", "--nopidfile"])
        try await eventually("the bus listens") {
            let test = try start(["test", "-S", "/run/dbus/system_bus_socket"])
            return try await test.end(within: waitLimit) == 0
        }
        return bus
    }

    /// Starts a process in this machine's namespaces.
    func start(_ arguments: [String]) throws -> LabProcess {
        try machine.host.start(["nsenter", "-t", "\(root.identifier)", "-m"] + arguments)
    }

    func run(_ arguments: [String]) async throws -> (status: Int32, output: String) {
        let process = try start(arguments)
        let status = try await process.end(within: .seconds(30))
        return (status, process.output)
    }

    /// Returns the IPv4 or IPv6 address that libc resolves `name` to.
    func lookUp(_ name: String) async throws -> String? {
        let answer = try await run(["getent", "hosts", name])
        guard answer.status == 0 else { return nil }
        return answer.output.split(separator: " ").first.map(String.init)
    }

    /// Returns the IPv6 address that musl resolves `name` to.
    func lookUpWithMusl(_ name: String) async throws -> String {
        try Lab.requireTool("musl-gcc", package: "musl-tools")
        let program = "\(machine.directory)/lookup"
        let source = checkout.appending(path: "Tests/Support/Musl/lookup.c").path
        try await machine.host.run(["musl-gcc", "-static", "-o", program, source])
        return try await run([program, name]).output
    }

    /// The content of /etc/resolv.conf as processes see it.
    var resolvConf: String {
        get async throws { try await run(["cat", "/etc/resolv.conf"]).output }
    }

    /// Returns a file in /etc as it is on disk, ignoring any mount over it.
    func onDisk(_ name: String) async throws -> String {
        let disk = "\(machine.directory)/state-disk-\(machine.name)"
        return try await run(["cat", "\(disk)/\(name)"]).output
    }

    /// Starts the node with `--dns-integration` set to `how`.
    func up(_ how: String) async throws -> LabProcess {
        let process = try start(try machine.upCommand + ["--no-mdns", "--dns-integration", how])
        try await process.waitForOutput("configured the system resolver (\(manager.method))")
        return process
    }

    /// Starts the node with the default DNS integration.
    func upWithDefaultIntegration(_ options: [String] = []) async throws -> LabProcess {
        let process = try start(try machine.plainCommand + ["--no-mdns"] + options)
        try await machine.answers(process)
        return process
    }

    /// The processes below `process`, each before its parent.
    func descendants(of process: LabProcess) async throws -> [String] {
        var found: [String] = []
        var parents = ["\(process.identifier)"]
        while !parents.isEmpty {
            parents = try await run(["pgrep", "-P", parents.joined(separator: ",")]).output
                .split(separator: "\n").map(String.init)
            found = parents + found
        }
        return found
    }
}
