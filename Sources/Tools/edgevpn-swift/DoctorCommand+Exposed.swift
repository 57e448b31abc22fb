import HTTPAPI
import Operations

/// Checks the exposed ports.
struct ExposedSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let client, let status = try? await client.ask(ShowStatus()) else { return [] }
        return (status.exposed ?? []).map { port in
            let removal = "`edgevpn-swift expose rm \(port.transport)/\(port.port)`"
            let (level, fix): (DoctorFinding.Level, String?) =
                switch port.state {
                case .open: (.good, nil)
                case .idle: (.note, "start the application, or close the port with \(removal)")
                case .taken:
                    (
                        .problem,
                        "bind that application to 127.0.0.1 only, or close the port with \(removal)"
                    )
                case .failed:
                    (.problem, "close the port with \(removal) and expose a different port")
                }
            return DoctorFinding(section: "ports", level: level, text: port.words, fix: fix)
        }
    }
}
