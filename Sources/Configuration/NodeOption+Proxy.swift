import NetAddress

/// What replaces a device where there is none (`--interface none`).
extension NodeOption {
    package static let proxy = NodeOption(
        "proxy", "address:port",
        "Without a device: where programs reach members by SOCKS5 and HTTP, such as "
            + "127.0.0.1:1080.", takes: "ADDRESS:PORT, a port of 127.0.0.1, or off", proxyAddress
    ) { $0.proxy.address = $1 }.saying(off: "off")

    package static let proxyLogin = NodeOption(
        "proxy-login", "file",
        "A file with USER:PASSWORD, which clients of --proxy have to give.",
        takes: "an absolute path", absolutePath
    ) { $0.proxy.loginFile = $1 }

    package static let forward = NodeOption.list(
        "forward", "port:host:port",
        "Without a device: a port here that leads to a member's, such as 8080:anna:80, as with "
            + "ssh -L; may be repeated.", takes: "[ADDRESS:]PORT:HOST:PORT, such as 8080:anna:80",
        PortForward.init
    ) { $0.proxy.forwards = $1 }

    package static let serve = NodeOption.list(
        "serve", "port",
        "Without a device: a TCP port of this machine's loopback that members may reach; may be "
            + "repeated.", takes: "a port from 1 to 65535", port
    ) { $0.proxy.servedPorts = $1 }
}

/// `nil` within for `off`.
private func proxyAddress(_ text: String) -> SocketAddress?? {
    text == "off" ? .some(nil) : loopbackOrAddress(text).map { Optional($0) }
}
