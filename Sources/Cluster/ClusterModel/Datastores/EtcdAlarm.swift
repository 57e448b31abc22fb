/// An alarm of etcd other than NOSPACE, with what a server knows about its cause.
///
/// An alarm applies to the whole cluster until a client disarms it. Its member ID is ignored,
/// because etcd often reports 0, so only a comparison of the data identifies a damaged server.
/// The raw values are for the bootstrap log.
package enum EtcdAlarm: UInt8, Codable, Hashable, Sendable, CaseIterable {
    /// A type that this release does not know. etcd's own health check fails for every type.
    case unknownType = 1
    /// CORRUPT, and the servers' data could not be compared.
    case corrupt = 2
    case corruptWithEqualData = 3
    case corruptHere = 4
    case corruptElsewhere = 5
    case corruptWithoutMajority = 6

    /// - Parameter statusErrors: the errors in a member's status, such as `memberID:7 alarm:CORRUPT`.
    package init?(statusErrors: [String]) {
        let alarms = statusErrors.filter { $0.contains("alarm:") && !$0.contains("NOSPACE") }
        guard !alarms.isEmpty else { return nil }
        self = alarms.contains { $0.contains("CORRUPT") } ? .corrupt : .unknownType
    }

    /// Adds the result of a comparison that was made after the alarm was raised.
    package func explained(by verdict: EtcdConsistencyCheck.Verdict) -> EtcdAlarm {
        guard self != .unknownType else { return self }
        return switch verdict {
        case .unknown: .corrupt
        case .consistent: .corruptWithEqualData
        case .divergent: .corruptHere
        case .othersDiverge: .corruptElsewhere
        case .undecided: .corruptWithoutMajority
        }
    }
}
