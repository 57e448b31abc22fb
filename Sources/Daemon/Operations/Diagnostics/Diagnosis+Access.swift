import MeshBase
import MeshNode

/// Guests, the proxy and exposed ports.
extension Diagnosis {
    var guestFindings: [Diagnostic] {
        (status.guests ?? []).map { guest in
            let state = status.peers.first { $0.hostname == guest.member }?.state
            if state == .dead || state == .left {
                return Diagnostic(
                    .guestMemberOffline, "\(guest.words), which is offline",
                    remedy: Remedy(
                        .local(.showGuest(guest.name)),
                        "if the guest should connect through this machine"))
            }
            guard guest.ipv4 == nil else { return Diagnostic(.guestReady, guest.words) }
            return Diagnostic(
                .guestNoIPv4,
                "\(guest.words) without IPv4: its address belongs to a node or is outside the "
                    + "mesh's address range",
                remedy: Remedy(.local(.removeGuest(guest.name)))
                    .then(.local(.addGuest(guest.name)))
                    .or(
                        .manual("forget a machine that is gone before you add the guest again"),
                        "if the range is full"))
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
        return proxy.words.map { Diagnostic(.proxyActive, $0) }
            + lost.map {
                Diagnostic(
                    .forwardUnknownHost,
                    "cannot forward \($0.listen): no member is named \($0.host)")
            }
    }

    var portFindings: [Diagnostic] {
        (status.exposed ?? []).map { port in
            let close = Remedy.Action.local(.closePort("\(port.transport)/\(port.port)"))
            return switch port.state {
            case .open: Diagnostic(.portOpen, port.words)
            case .idle:
                Diagnostic(
                    .portIdle, port.words,
                    remedy: Remedy(.manual("start the application")).or(close))
            case .taken:
                Diagnostic(
                    .portInUse, port.words,
                    remedy: Remedy(close, "if that application may serve the mesh itself").or(
                        .manual("bind it to 127.0.0.1 only")))
            case .failed:
                Diagnostic(
                    .portFailed, port.words,
                    remedy: Remedy(close).then(.manual("expose a different port")))
            }
        }
    }
}
