import MeshBase

/// Why a machine cannot join the datastore, or what is wrong with its membership.
package enum JoinObstacle: UInt8, Hashable, Sendable, CaseIterable {
    case none = 0
    /// No ready server responds.
    case noServer = 1
    /// It must be a server, and all server slots are in use.
    case noPlace = 2
    /// The servers keep postponing its request.
    case postponed = 3
    /// It must be a server, but was not made a voter with the admin key.
    case notNamed = 4
    /// Another member of the datastore has its address.
    case addressInUse = 5
    case refused = 6
    /// Its datastore process fails to start.
    case startFails = 7
    /// It has a datastore that the mesh did not bootstrap.
    case foreignDatastore = 8
    /// Its bootstrap stopped because a safety check failed.
    case alarm = 9
    /// Not an error: the machine, which may have been an agent, is joining as a server.
    case becomesServer = 10
    /// The access policy does not allow the role that it requests.
    case deniedByPolicy = 11
    /// An operator has paused its datastore. Earlier releases ignore unknown codes of members.
    case paused = 12
    /// Its datastore is stopped, because a majority of the servers has other data.
    case dataDiffers = 13
    /// An unknown code from a later release.
    case other = 255
}

/// A node's role preference and join obstacle. This is separate from ``RoleFact`` because older
/// releases reject longer role facts but ignore unknown keys.
///
///     1   layout version, 1
///     1   role preference (``RolePreference``)
///     1   obstacle
///     n   fields of later releases; ignored
package struct ClusterJoinStatus: Hashable, Sendable {
    /// `nil` for an unknown value from a later release.
    package var preference: RolePreference?
    package var obstacle: JoinObstacle

    package init(preference: RolePreference?, obstacle: JoinObstacle = .none) {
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
        obstacle = JoinObstacle(rawValue: try reader.readByte()) ?? .other
    }
}

extension ClusterFactKey {
    /// A ``ClusterJoinStatus``.
    package static let joinStatus = "standing"
}
