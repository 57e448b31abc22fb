import HTTPAPI
import SavedMeshes
import Synchronization
import Testing

@Suite("The credential of mesh exec")
struct BackgroundRetryTests {
    @Test(
        "A request that fails during an outage is repeated, and one that is refused is not",
        arguments: [(APIError.Kind.unavailable, [nil, 3]), (.refused, [nil])]
            as [(APIError.Kind, [Int?])])
    func retries(kind: APIError.Kind, expected: [Int?]) async throws {
        let attempts = Mutex(0)
        let stored = Mutex<[Int?]>([])
        let retry = BackgroundRetry<Int>(every: .milliseconds(1)) {
            let number = attempts.withLock { count in
                count += 1
                return count
            }
            guard number == 3 else { throw APIClientError.answered(APIError(kind, "no", fix: "")) }
            return number
        }
        try await retry.start { value in stored.withLock { $0.append(value) } }?.value
        #expect(stored.withLock { $0 } == expected)
    }
}
