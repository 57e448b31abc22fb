import JSONCoding
import Glibc
import HTTPAPI
import ProcessSupport

/// Visits many meshes, a few at a time, and prints the results as they arrive.
package struct MeshTour: Sendable {
    let timeout: Duration?
    let printsJSON: Bool

    /// Each visit runs a node, so this bounds the memory.
    private static let concurrency: Int = 8

    package init(timeout: Duration?, printsJSON: Bool) {
        self.timeout = timeout
        self.printsJSON = printsJSON
    }

    /// A failure in one mesh becomes its result, and does not affect the others.
    ///
    /// - Parameter activity: starts the progress line.
    /// - Parameter lines: what to print for a result.
    /// - Returns: the results, sorted by name.
    func visit(
        _ meshes: [SavedMesh], activity: String, printing lines: (MeshResult) -> [String],
        _ body: @escaping @Sendable (Visit) async throws -> MeshResult
    ) async -> [MeshResult] {
        await withTaskGroup(of: MeshResult.self) { group in
            var waiting = meshes[...]
            var results: [MeshResult] = []
            while results.count < meshes.count {
                while meshes.count - waiting.count - results.count < Self.concurrency,
                    let mesh = waiting.popFirst()
                {
                    group.addTask { await result(of: mesh, body) }
                }
                showProgress("\(activity): \(results.count) of \(meshes.count) meshes")
                guard let result = await group.next() else { break }
                showProgress("")
                print(lines(result))
                results.append(result)
            }
            return results.sorted { $0.mesh < $1.mesh }
        }
    }

    /// Prints the last lines, or the results as JSON.
    func finish(_ results: [MeshResult], summary: [String]) throws -> CommandExit {
        print(summary)
        if printsJSON {
            let sorted = results.sorted { $0.mesh < $1.mesh }
            write(bytes: try encodeJSON(sorted, pretty: true) + [10], to: STDOUT_FILENO)
        }
        return results.exitStatus
    }

    private func result(of mesh: SavedMesh, _ body: (Visit) async throws -> MeshResult) async
        -> MeshResult
    {
        var result: MeshResult
        do {
            result = try await Visit.run(mesh, timeout: timeout, body)
        } catch {
            result = MeshResult(mesh.name, error: error)
        }
        result.lastReachedUnixSeconds = (try? mesh.record())?.lastReachedUnixSeconds
        return result
    }

    private func print(_ lines: [String]) {
        for line in lines where !printsJSON { writeLine(line) }
    }

    private func showProgress(_ text: String) {
        guard isatty(STDERR_FILENO) == 1 else { return }
        write(bytes: Array("\r\u{1B}[K\(text)".utf8), to: STDERR_FILENO)
    }
}
