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
                    remedy: Remedy(
                        .subcommand("guest show \(guest.name.shellWord)"),
                        "if the guest should connect through this machine"))
            }
            guard guest.ipv4 == nil else { return Diagnostic(.guestReady, .good, guest.words) }
            return Diagnostic(
                .guestNoIPv4, .note,
                "\(guest.words) without IPv4: its address belongs to a node or is outside the "
                    + "mesh's address range",
                remedy: Remedy(.subcommand("guest remove \(guest.name.shellWord)"))
                    .then(.subcommand("guest add \(guest.name.shellWord)")))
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
                    remedy: Remedy(.subcommand("dns")).then(.manual("correct the forward option"))
                        .then(.restartNode()))
            }
    }

    var portFindings: [Diagnostic] {
        (status.exposed ?? []).map { port in
            let close = Remedy.Action.subcommand("expose rm \(port.transport)/\(port.port)")
            return switch port.state {
            case .open: Diagnostic(.portOpen, .good, port.words)
            case .idle:
                Diagnostic(
                    .portIdle, .note, port.words,
                    remedy: Remedy(.manual("start the application")).or(close))
            case .taken:
                Diagnostic(
                    .portInUse, .problem, port.words,
                    remedy: Remedy(close, "if that application may serve the mesh itself").or(
                        .manual("bind it to 127.0.0.1 only")))
            case .failed:
                Diagnostic(
                    .portFailed, .problem, port.words,
                    remedy: Remedy(close).then(.manual("expose a different port")))
            }
        }
    }
}
