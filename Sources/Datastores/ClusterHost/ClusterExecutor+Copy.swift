import ClusterModel
import Glibc

extension ClusterExecutor {
    /// Stops the datastore of a cloned machine and moves its data to a backup location.
    ///
    /// Does nothing without a record, because this mesh then did not set up the datastore.
    package static func setAsideCopiedDatastore(_ settings: Settings) async throws(HostFailure) {
        let paths = HostPaths(directory: settings.directory)
        guard fileExists(paths.record) else { return }
        if isProcessOfAnotherMachine(paths.process) { removeFile(paths.process) }
        let generation = (try? HostRecord(in: paths.directory))?.cluster.generation
        let (reports, continuation) = AsyncStream<HostReport>.makeStream()
        let executor = ClusterExecutor(settings: settings) { continuation.yield($0) }
        executor.execute(.setAside(generation: generation ?? 0, .order("this machine is a copy")))
        defer { executor.shutDown() }
        for await report in reports {
            if report == .dataSetAside { return }
            if case .failed(let reason) = report { throw HostFailure(reason.text) }
        }
        throw HostFailure("interrupted")
    }

    /// Machines that share a kernel share process IDs, so a copied PID file may name the
    /// original's datastore.
    private static func isProcessOfAnotherMachine(_ processFile: String) -> Bool {
        guard let id = (try? readText(processFile))?.split(separator: " ").first else {
            return false
        }
        var (own, other) = (stat(), stat())
        return stat("/proc/self/ns/net", &own) == 0 && stat("/proc/\(id)/ns/net", &other) == 0
            && own.st_ino != other.st_ino
    }
}
