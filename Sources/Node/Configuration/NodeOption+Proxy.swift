import NetAddress

/// Options for running without an interface (`--interface none`).
extension NodeOption {
    package static let proxy = NodeOption(
        "proxy", "address:port",
        "Run a SOCKS5 and HTTP proxy into the mesh (beta) on this address, for example "
            + "127.0.0.1:1080. private selects a free port that only your user can use. "
            + "Requires --interface none. (default: off)",
        takes: "ADDRESS:PORT, a port on 127.0.0.1, private or off", proxyAddress
    ) { $0.proxy.address = $1 }.withBooleanValues(off: "off")
        .settable(by: .localCommand)

    package static let proxyLogin = NodeOption(
        "proxy-login", "file",
        "Require --proxy clients to log in with the USER:PASSWORD in this file. "
            + "(default: no login)",
        takes: "an absolute path", absolutePath
    ) { $0.proxy.loginFile = $1 }

    package static let forward = NodeOption.list(
        "forward", "port:host:port",
        "Forward a local port to a peer's port (beta), like ssh -L, for example 8080:anna:80. "
            + "Requires --interface none. Can be repeated. (default: none)",
        takes: "[ADDRESS:]PORT:HOST:PORT, such as 8080:anna:80",
        PortForward.init
    ) { $0.proxy.forwards = $1 }
    .settable(by: .localCommand)

    package static let serve = NodeOption.list(
        "serve", "port",
        "Allow peers to connect to this TCP port on the loopback interface (beta). Requires "
            + "--interface none. Can be repeated. (default: none)", takes: "a port from 1 to 65535",
        port
    ) { $0.proxy.servedPorts = $1 }
    .settable(by: .localCommand)
}

/// Returns `.some(nil)` for `off`.
private func proxyAddress(_ text: String) -> SocketAddress?? {
    switch text {
    case "off": .some(nil)
    case "private": ProxyOptions.privateAddress
    default: loopbackOrAddress(text).map { Optional($0) }
    }
}
