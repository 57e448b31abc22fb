/// Runs what blocks for long on a thread of its own, which lives until it is done: programs that are
/// started meanwhile end with the thread that started them.
package func runBlocking<Value: Sendable>(
    _ body: @escaping @Sendable () throws(HostFailure) -> Value
) async throws(HostFailure) -> Value {
    let result: Result<Value, HostFailure> = await withCheckedContinuation { continuation in
        startThread(named: "evpn-upkeep") {
            continuation.resume(
                returning: Result { () throws(HostFailure) -> Value in try body() })
        }
    }
    return try result.get()
}
