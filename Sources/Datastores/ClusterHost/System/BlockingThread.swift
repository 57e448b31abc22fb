/// Runs a long blocking operation on a dedicated thread. The thread lives until the operation
/// finishes, because child processes are killed when the thread that started them exits.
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
