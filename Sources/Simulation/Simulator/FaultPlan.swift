import MeshBase

/// The faults to inject into a simulation, and their rates.
package struct FaultPlan: Sendable {
    /// 0...1: each datagram is lost with this probability.
    package var loss = 0.0
    /// The first handshake initiation from each machine to each other one is lost.
    package var losesFirstInitiations = false
    /// 0...1: each delivered datagram arrives a second time with this probability.
    package var duplication = 0.0
    /// The one-way delay of each datagram, uniformly distributed. A wide range causes reordering.
    package var delay: ClosedRange<Duration> = .milliseconds(1)...(.milliseconds(3))
    /// Mean time between two partitions of the network; `nil` for none.
    package var partitionInterval: Duration?
    /// The network starts partitioned into two halves.
    package var beginsSplit = false
    package var partitionLength: ClosedRange<Duration> = .seconds(2)...(.seconds(30))
    /// Mean time between two crashes of one machine; `nil` for none.
    package var crashInterval: Duration?
    package var downTime: ClosedRange<Duration> = .seconds(1)...(.seconds(20))
    /// 0...1: the probability that a crash interrupts a list of actions, losing the current write
    /// and all later actions.
    package var crashMidway = 0.5
    /// 0...1: the probability that a stop is a graceful shutdown.
    package var orderlyStop = 0.0
    /// 0...1: a crashed machine comes back without its disk, as a new identity.
    package var diskLoss = 0.0
    /// How many machines may lose their disk in one run; the policy's `f`.
    package var diskLossLimit = 0
    /// The maximum wall clock error in seconds, drawn again at every start.
    package var wallClockError: Int64 = 0
    /// 0..<1: the maximum relative drift of the boot clocks.
    package var clockDrift = 0.0
    /// Mean time until a machine gets another address; `nil` for never.
    package var moveInterval: Duration?
    /// 0...1: the probability that a datastore operation fails.
    package var hostFailure = 0.0
    /// Mean time between ledger writes on one machine; `nil` for none. This is the workload that
    /// must survive the faults.
    package var writeInterval: Duration?

    package init() {}
}
