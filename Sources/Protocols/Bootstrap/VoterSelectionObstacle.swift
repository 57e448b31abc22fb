/// Why an eligible node has not become a voter yet.
enum VoterSelectionObstacle: Hashable, Sendable {
    case notAllowed
    case searching
    case clusterExists
    case otherPolicy
    case tooFewMachines(Int, of: Int, needed: Int)
    case silentVoters(Int)
    case absentMachines(Int)
    case enoughOthers
    case observing(Int, of: Int)
    case arrivals

    /// A human-readable description.
    var text: String {
        switch self {
        case .notAllowed: "this node cannot become a voter"
        case .searching: "checking whether the mesh already has a cluster"
        case .clusterExists: "a cluster already exists; waiting for its bootstrap certificate"
        case .otherPolicy: "another machine uses a different bootstrap policy"
        case .tooFewMachines(let here, let expected, let needed):
            "\(here) of \(expected) machines are online and can vote; \(needed) must agree on the founder"
        case .silentVoters(let count):
            count == 1
                ? "1 voter is not responding; start it"
                : "\(count) voters are not responding; start them"
        case .absentMachines(let count):
            "waiting for \(count) \(count == 1 ? "machine that was" : "machines that were") "
                + "recently online"
        case .enoughOthers: "the mesh already has enough voters"
        case .observing(let here, let expected):
            "\(here) of \(expected) machines are online; waiting for the others"
        case .arrivals: "machines are still joining the mesh"
        }
    }
}
