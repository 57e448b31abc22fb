/// The files from which an etcd member starts.
///
/// etcd keeps them open, so it still acknowledges writes after they have been deleted. Its next start
/// then fails, and the writes are lost.
package struct EtcdDataFiles: Sendable {
    private let databaseDirectory: String
    private let writeAheadLog: String

    package init(dataDirectory: String) {
        databaseDirectory = dataDirectory + "/member/snap"
        writeAheadLog = dataDirectory + "/member/wal"
    }

    /// Checks the files of a running member, and recreates a deleted database.
    ///
    /// - Parameters:
    ///   - databaseSize: in bytes, as the member reports it.
    ///   - defragment: makes the member copy its open database to a new file.
    /// - Throws: if a file is still missing.
    package func repair(databaseSize: UInt64, defragment: () throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        let database = databaseDirectory + "/db"
        if !fileExists(database), let free = freeSpace(in: databaseDirectory) {
            // Some versions of etcd crash if the copy fails, and that would release the only data.
            guard free / 2 > databaseSize else {
                throw HostFailure("\(database) is missing; free disk space to have it recreated")
            }
            try defragment()
        }
        guard fileExists(database) else { throw HostFailure("\(database) is missing") }
        guard directoryEntries(writeAheadLog).contains(where: { $0.hasSuffix(".wal") }) else {
            throw HostFailure("\(writeAheadLog) has no log file")
        }
    }
}
