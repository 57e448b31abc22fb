/// The state of the datastore on this machine.
package enum LocalCondition: Hashable, Sendable {
    /// The datastore responded since it last started, with this machine as a member. A machine
    /// without a datastore also has this condition.
    case working
    /// The datastore has neither responded nor failed yet.
    case starting
    case failing
    /// The datastore responds, but this server is not one of its voting members.
    case unlisted
    case leaving
}
