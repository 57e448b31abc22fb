import MeshBase
import MeshNode

/// Guests, the proxy and exposed ports.
extension Diagnosis {
    var guestFindings: [Diagnostic] {
        (status.guests ?? []).map { guest in
            let state = status.peers.first { $0.hostname == guest.member }?.state
            if state == .dead || state == .left {
                return Diagnostic(
                    .guestMemberOffline, .note, "\(guest.words), which is offline",
                    fix: "run `edgevpn-swift guest show \(guest.name)` for the settings that "
                        + "connect the guest through this machine")
            }
            guard guest.ipv4 == nil else { return Diagnostic(.guestReady, .good, guest.words) }
            return Diagnostic(
                .guestNoIPv4, .note,
                "\(guest.words) without IPv4: its address belongs to a node or is outside the "
                    + "mesh's address range",
                fix: "remove the guest with `edgevpn-swift guest remove \(guest.name)` and add it "
                    + "again")
        }
    }

    var proxyFindings: [Diagnostic] {
        guard var proxy = status.proxy else { return [] }
        let lost = proxy.forwards.filter { forward in
            !names.contains { name in
                name.name == forward.host || name.name.hasPrefix("\(forward.host).")
                    || name.addresses.contains(forward.host)
            }
        }
        proxy.forwards.removeAll(where: lost.contains)
        return proxy.words.map { Diagnostic(.proxyActive, .good, $0) }
            + lost.map {
                Diagnostic(
                    .forwardUnknownHost, .note,
                    "cannot forward \($0.listen): no member is named \($0.host)",
                    fix: "run `edgevpn-swift dns` to list the hostnames, then correct the forward "
                        + "option and \(probes.service.restartAdvice)")
            }
    }

    var portFindings: [Diagnostic] {
        (status.exposed ?? []).map { port in
            let close =
                "close the port with `edgevpn-swift expose rm \(port.transport)/\(port.port)`"
            return switch port.state {
            case .open: Diagnostic(.portOpen, .good, port.words)
            case .idle:
                Diagnostic(
                    .portIdle, .note, port.words, fix: "start the application, or \(close)")
            case .taken:
                Diagnostic(
                    .portInUse, .problem, port.words,
                    fix: "bind that application to 127.0.0.1 only, or \(close)")
            case .failed:
                Diagnostic(
                    .portFailed, .problem, port.words, fix: "\(close) and expose a different port")
            }
        }
    }
}
