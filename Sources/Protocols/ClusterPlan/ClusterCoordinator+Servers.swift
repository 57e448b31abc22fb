extension ClusterCoordinator {
    /// The target number of servers: the value certified with READY, or else the policy's.
    package var wantedServers: Int { founding.facts.servers ?? configuration.serverLimit }
}
