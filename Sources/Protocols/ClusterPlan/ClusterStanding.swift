import MeshBase

/// Why a machine that wants a part in the datastore has none, or what is wrong with it there.
package enum ClusterObstacle: UInt8, Hashable, Sendable, CaseIterable {
    case none = 0
    /// No ready server answers.
    case noServer = 1
    /// It is to be a server, and all places are taken.
    case noPlace = 2
    /// Servers put it off again and again.
    case postponed = 3
    /// It is to be a server, and the admin key did not name it.
    case notNamed = 4
    /// Another member of the datastore has its address.
    case addressInUse = 5
    case refused = 6
    /// The datastore's program does not start there.
    case startFails = 7
    /// A datastore that the mesh did not found is there.
    case foreignDatastore = 8
    /// The founding stopped there because something that it relies on was broken.
    case alarm = 9
    /// No trouble: it was an agent and joins again as a server.
    case becomesServer = 10
    /// What a later release calls by a number that this one does not know.
    case other = 255
}

/// What a machine says about its wishes and troubles, beside its ``RoleFact``: released members
/// refuse longer role facts and skip keys that they do not know.
///
///     1   layout version, 1
///     1   role preference (``RolePreference``)
///     1   obstacle
///     n   of later releases; passed over
package struct ClusterStanding: Hashable, Sendable {
    /// `nil` when a later release says something else.
    package var preference: RolePreference?
    package var obstacle: ClusterObstacle

    package init(preference: RolePreference?, obstacle: ClusterObstacle = .none) {
        self.preference = preference
        self.obstacle = obstacle
    }

    package var encoded: [UInt8] {
        [1, preference?.rawValue ?? RolePreference.none.rawValue, obstacle.rawValue]
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        preference = RolePreference(rawValue: try reader.readByte())
        obstacle = ClusterObstacle(rawValue: try reader.readByte()) ?? .other
    }
}

extension ClusterFactKey {
    /// A ``ClusterStanding``.
    package static let standing = "standing"
}
