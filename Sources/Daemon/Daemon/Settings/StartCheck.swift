import Configuration
import Cryptography
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import PortForwarding
import ProcessSupport

/// Finds reasons why valid options would not start a node on this machine.
struct StartCheck {
    private let resolved: ResolvedOptions
    private var options: DaemonOptions { resolved.options }

    init(_ resolved: ResolvedOptions) {
        self.resolved = resolved
    }

    /// Returns the problems that do not depend on whether a node is running.
    func problems(token: NetworkToken?) -> [ConfigError] { problems(range: token?.ipv4Range) }

    /// - Parameter range: the mesh's IPv4 range, if it is known.
    func problems(range: IPPrefix?) -> [ConfigError] {
        var problems = [range.flatMap(addressProblem)].compactMap { $0 }
        if let library = options.cipherLibrary,
            PacketSuite.allCases.allSatisfy({ PacketCipher($0, by: library) == nil })
        {
            problems.append(
                problem(
                    .packetCipher, "\(library.rawValue) is not available on this machine",
                    fix: "install it, or use auto"))
        }
        do throws(ConfigError) {
            _ = try APIListeners.permissions(options)
        } catch {
            problems.append(problem(.apiSocketGroup, error.message, fix: error.fix))
        }
        return problems
    }

    func addressProblem(_ range: IPPrefix) -> ConfigError? {
        guard let address = options.fixedIPv4 else { return nil }
        if range.contains(address), options.addressLength ?? range.length >= range.length {
            return nil
        }
        let wanted = IPPrefix(address, length: options.addressLength ?? 24).map { "\($0)" }
        return problem(
            .address, "the address is outside the mesh's address range \(range)",
            fix: "choose an address in that range, or remove --address; to keep it, create the "
                + "mesh with `edgevpn-swift token new --cidr \(wanted ?? "PREFIX")`, and add "
                + "--edgevpn-token FILE if you have an edgevpn token")
    }

    /// Tries to open the ports and the TCP/IP stack that the next start needs.
    ///
    /// - Parameter running: the options of the node that holds some of them, with its actual port.
    func resourceProblems(besides running: DaemonOptions?) -> [ConfigError] {
        var problems: [ConfigError] = []
        if let port = options.listenPort, port != running?.listenPort {
            do throws(SystemCallError) {
                _ = try UDPSocket.group(of: 1, port: port, firewallMark: 0)
            } catch {
                problems.append(
                    problem(
                        .listen, "cannot use UDP port \(port): \(error)", fix: "choose another port"
                    ))
            }
        }
        let held = Set(running.map(Self.listeners)?.map(\.address.port) ?? [])
        var seen: Set<SocketAddress> = []
        for (option, address) in Self.listeners(options) {
            guard seen.insert(address).inserted else {
                problems.append(
                    problem(option, "\(address) is used twice", fix: "choose another port"))
                continue
            }
            do throws(SystemCallError) {
                _ = try StreamListener(boundTo: address)
            } catch {
                if error.isAddressInUse, held.contains(address.port) { continue }
                problems.append(problem(option, "\(error)", fix: "choose another address or port"))
            }
        }
        if options.proxy.isWanted, running?.proxy.isWanted != true {
            var stackOnly = options.proxy
            (stackOnly.address, stackOnly.forwards) = (nil, [])
            do throws(NodeServiceError) {
                _ = try MeshProxy(
                    stackOnly, mtu: 1_280, Logger(label: "") { _ in SwiftLogNoOpLogHandler() })
            } catch {
                let option = [NodeOption.proxy, .forward].first { resolved.settings[$0] != nil }
                problems.append(problem(option ?? .serve, "\(error)", fix: error.fix))
            }
        }
        return problems
    }

    private static func listeners(
        _ options: DaemonOptions
    ) -> [(option: NodeOption, address: SocketAddress)] {
        options.proxy.forwards.map { (.forward, $0.listen) }
            + (options.proxy.address.map { [(.proxy, $0)] } ?? [])
    }

    private func problem(_ option: NodeOption, _ message: String, fix: String) -> ConfigError {
        resolved.settings[option]?.problem(message, fix: fix)
            ?? ConfigError(path: option.flag, message: message, fix: fix)
    }
}
