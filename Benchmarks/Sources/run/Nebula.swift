import Foundation

/// A Nebula CA, and the one configuration that all benchmarks use.
///
/// Nebula gets large socket buffers, as our nodes do, and a routine for each core. Hole punching and
/// the lighthouse interval are those of its example configuration.
struct NebulaNetwork {
    enum Role {
        /// One of two hosts that know each other's address.
        case peer(of: String, at: String)
        /// The lighthouse, which is also the relay.
        case lighthouse
        case client(of: String, at: String)
    }

    private static let port: Int = 7106
    private let binary: String
    private let cipher: String
    private let lab: Lab
    /// `nil` for one for each core.
    var routines: Int?
    private var directory: String { "\(lab.directory)/nebula" }

    /// - Parameters:
    ///   - binary: `nebula-cert` must be in the same directory.
    ///   - cipher: `aes` or `chachapoly`.
    init(binary: String, cipher: String = "aes", in lab: Lab) throws {
        self.binary = binary
        self.cipher = cipher
        self.lab = lab
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        try execute([
            binary + "-cert", "ca", "-name", "benchmark", "-out-crt", "\(directory)/ca.crt",
            "-out-key", "\(directory)/ca.key",
        ])
    }

    /// Writes a host's certificate and configuration, and returns its command line.
    ///
    /// - Parameter subnets: the subnets behind this host and behind its peer. The caller adds the route.
    func command(
        name: String, address: String, role: Role, subnets: (own: String, peer: String)? = nil
    ) throws -> [String] {
        let own = "\(directory)/\(name)"
        try execute(
            [
                binary + "-cert", "sign", "-name", name, "-ip", address, "-ca-crt",
                "\(directory)/ca.crt",
                "-ca-key", "\(directory)/ca.key", "-out-crt", "\(own).crt", "-out-key",
                "\(own).key",
            ] + (subnets.map { ["-unsafe-networks", $0.own] } ?? []))
        var routes = ""
        if case .peer(let inner, _) = role, let subnets {
            routes = ", unsafe_routes: [{route: \(subnets.peer), via: \(inner), install: false}]"
        }
        // The MTU is ours, except where it must leave room for the relay's header.
        let mtu = if case .peer = role { 1_420 } else { 1_400 }
        let cores = lab.processor == nil ? ProcessInfo.processInfo.activeProcessorCount : 1
        let text = """
            pki: {ca: \(directory)/ca.crt, cert: \(own).crt, key: \(own).key}
            \(discovery(for: role))
            punchy: {punch: true}
            listen: {host: 0.0.0.0, port: \(Self.port), read_buffer: 8388608, write_buffer: 8388608,
              udp_offloads: true}
            tun: {dev: nebula0, mtu: \(mtu), tx_queue: 5000, use_offloads: true\(routes)}
            cipher: \(cipher)
            routines: \(routines ?? cores)
            logging: {level: error}
            firewall:
              outbound: [{port: any, proto: any, host: any, local_cidr: any}]
              inbound: [{port: any, proto: any, host: any, local_cidr: any}]

            """
        try lab.write(text, to: "\(own).yml")
        return [binary, "-config", "\(own).yml"]
    }

    private func discovery(for role: Role) -> String {
        switch role {
        case .peer(let inner, let outer):
            #"static_host_map: {"\#(inner)": ["\#(outer):\#(Self.port)"]}"#
        case .lighthouse:
            "lighthouse: {am_lighthouse: true}\nrelay: {am_relay: true}"
        case .client(let inner, let outer):
            """
            \(discovery(for: .peer(of: inner, at: outer)))
            lighthouse: {hosts: ["\(inner)"], interval: 60}
            relay: {relays: ["\(inner)"]}
            """
        }
    }
}

extension Lab {
    static func nebulaAddress(of side: Side) -> String { "10.211.6.\(side.number)" }

    /// Starts Nebula between a and b.
    ///
    /// - Parameter subnet: the subnet behind each side.
    func nebula(
        binary: String, usesAES: Bool = true, routines: Int? = nil,
        subnet: ((Side) -> String)? = nil
    ) throws -> Candidate {
        let version = try execute([binary, "-version"]).output.firstLine.split(separator: " ").last
        var network = try NebulaNetwork(
            binary: binary, cipher: usesAES ? "aes" : "chachapoly", in: self)
        network.routines = routines
        let processes = try Side.allCases.map { side in
            let words = try network.command(
                name: side.rawValue, address: Self.nebulaAddress(of: side) + "/24",
                role: .peer(of: Self.nebulaAddress(of: side.other), at: side.other.outer),
                subnets: subnet.map { ($0(side), $0(side.other)) })
            return try start(inside(side, words), log: "nebula-\(side.rawValue)")
        }
        return Candidate(
            name: "nebula \(version ?? "")", suite: usesAES ? "aes-256-gcm" : "chacha20-poly1305",
            target: Self.nebulaAddress(of: .b), processes: processes, probes: [.datagrams, .pings])
    }
}
