/// How many machines hold the datastore.
extension ClusterCoordinator {
    /// What the founder had certified with READY, else what the policy says.
    package var wantedServers: Int { founding.facts.servers ?? configuration.serverLimit }
}
