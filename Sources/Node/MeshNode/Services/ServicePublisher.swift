/// Decides whether a server's list may replace the published one, so that a server whose API hangs
/// does not publish old objects.
///
/// Create it before the server lists the objects: a list is newer than every shard that existed before
/// it, whatever their revisions. That also holds after a restore, which lowers the revisions.
package struct ServicePublisher: Sendable {
    /// The highest resource version that the server's watches have reached.
    package var revision: UInt64 = 0
    /// For each key, a version that this server's objects are known to be as new as.
    private var superseded: [String: ServiceShard.Version]

    package init(before shards: [String: ServiceShard]) { superseded = shards.mapValues(\.version) }

    /// Returns the shard that this server stores under `key`. Every server keeps a copy of the newest
    /// one, which outlives the removal of the others.
    package mutating func shard(_ key: String, content: [UInt8], newest: ServiceShard?)
        -> ServiceShard?
    {
        guard newest?.content ?? [] != content else { return newest }
        let known = superseded[key] ?? ServiceShard.Version()
        var version = newest?.version ?? ServiceShard.Version()
        guard
            version == known || (version.epoch, version.revision) <= (known.epoch, revision)
        else { return newest }
        version.counter &+= 1
        version.epoch = max(known.epoch, version.epoch &+ (revision < version.revision ? 1 : 0))
        version.revision = revision
        superseded[key] = version
        return ServiceShard(version: version, content: content)
    }
}
