import MeshNode
import Storage

/// A voter's lease state: the register `leases`, and the history of voters that goes with it.
///
/// After a failed write, the node continues from ``saved`` without its vote, and nothing is written
/// until ``reopen()`` succeeds.
package final class LeaseStore {
    let votersFile: AtomicFile
    private let directory: StateDirectory
    private var register: RegisterFile
    private var voters: [UInt8]?
    /// Why the register was replaced. The node then never votes again.
    let damage: StorageError?
    /// Why votes cannot be written at present.
    package private(set) var problem: StorageError?

    private static let kind: FileKind = FileKind(tag: "EVls", version: 1)

    init(_ directory: StateDirectory) throws(StorageError) {
        self.directory = directory
        votersFile = AtomicFile(
            name: "voters", kind: FileKind(tag: "EVvo", version: 1), limit: 1 << 20, in: directory)
        voters = try votersFile.load()?.payload
        // If the voters are known, a lease register existed before.
        (register, damage) = try RegisterFile.openVotes(
            "leases", Self.kind, mayCreate: try !directory.holds("voters"), in: directory)
    }

    var isWritable: Bool { register.isWritable }

    /// The state that includes no unwritten vote. An unreadable register differs from a missing one.
    package var saved: SavedLeases {
        SavedLeases(
            record: damage == nil ? register.value : [], voters: voters, isWritable: problem == nil)
    }

    func write(_ record: [UInt8]) {
        guard problem == nil else { return }
        do throws(StorageError) {
            try register.store(record)
        } catch {
            problem = error
        }
    }

    /// Returns whether `chain` may be stored. After a failure, it can include an unwritten vote.
    func accept(voters chain: [UInt8]) -> Bool {
        if problem == nil { voters = chain }
        return problem == nil
    }

    package func reopen() {
        guard problem != nil,
            let reopened = try? RegisterFile(
                name: register.name, kind: Self.kind, mayCreate: false, in: directory),
            reopened.isWritable
        else { return }
        (register, problem) = (reopened, nil)
    }
}

extension RegisterFile {
    /// Opens a register of votes. A damaged one is kept so that later starts detect it too, and other
    /// nodes' decisions go to a separate file.
    static func openVotes(
        _ name: String, _ kind: FileKind, mayCreate: Bool, in directory: StateDirectory
    ) throws(StorageError) -> (RegisterFile, damage: StorageError?) {
        func open(_ name: String, mayCreate: Bool) throws(StorageError) -> RegisterFile {
            try RegisterFile(
                name: name, kind: kind, slotSize: 65_536, mayCreate: mayCreate, in: directory)
        }
        do throws(StorageError) {
            return (try open(name, mayCreate: mayCreate), nil)
        } catch {
            guard case .corrupt = error else { throw error }
            return (try open(name + ".amnesiac", mayCreate: true), error)
        }
    }
}
