import MeshBase

/// Pings the machines that could replace an unresponsive next hop.
struct FailoverProbes: Sendable {
    private var sentAt: BootInstant?

    private static let interval: Duration = .seconds(1)
    /// Adds little to the time that failure detection takes.
    private static let checkInterval: Duration = .milliseconds(200)

    /// - Returns: when to select the next hops again; `nil` if none waits for a response.
    mutating func send(for hops: some Sequence<RouteNextHop>, _ context: inout StepContext)
        -> BootInstant?
    {
        let (awaited, now) = (Set(hops.flatMap(\.awaited)), context.now.boot)
        guard !awaited.isEmpty else { return nil }
        if sentAt.map({ now - $0 >= Self.interval }) ?? true {
            sentAt = now
            for machine in awaited.sorted() {
                context.emit(.frame(ControlFrame(kind: .ping, requestID: 0, body: []), to: machine))
            }
        }
        return now + Self.checkInterval
    }
}
