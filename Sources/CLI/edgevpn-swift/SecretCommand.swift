import ArgumentParser

/// A command that prints a secret. Before it runs, a file on its standard output is made private.
protocol SecretCommand: ParsableCommand {
    /// Whether it does so with the given options.
    var printsSecret: Bool { get }
}

extension SecretCommand {
    var printsSecret: Bool { true }
}

extension TokenNewCommand: SecretCommand {}
extension TokenCommand.Grow: SecretCommand {}
extension TokenCommand.Voter: SecretCommand {}
extension InviteCommand.New: SecretCommand {}
extension PairWaitCommand: SecretCommand {}
extension ClusterCommand.Kubeconfig: SecretCommand {}
extension ClusterCommand.Credential: SecretCommand {}

extension GuestAddCommand: SecretCommand {
    var printsSecret: Bool { file == nil }
}

extension UICommand: SecretCommand {
    var printsSecret: Bool { !close }
}
