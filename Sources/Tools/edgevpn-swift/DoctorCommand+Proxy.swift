import HTTPAPI
import Operations

/// Checks the proxy and port forwards of a node without an interface.
struct ProxySection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let client, let proxy = try? await client.ask(ShowStatus()).proxy,
            let names = try? await client.ask(ListNames())
        else { return [] }
        let lost = proxy.forwards.filter { forward in
            !names.contains { name in
                name.name == forward.host || name.name.hasPrefix("\(forward.host).")
                    || name.addresses.contains(forward.host)
            }
        }
        let working = proxy.words.filter { words in
            !lost.contains { words.hasPrefix("\($0.listen) ") }
        }
        return working.map { DoctorFinding(section: "proxy", level: .good, text: $0) }
            + lost.map {
                DoctorFinding(
                    section: "proxy", level: .note,
                    text: "cannot forward \($0.listen): no member is named \($0.host)",
                    fix: "run `edgevpn-swift dns` to list the hostnames, then correct --forward")
            }
    }
}
