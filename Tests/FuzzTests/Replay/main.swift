import DaemonFuzzing
import FoundationEssentials

// Plays the files that its arguments name. The part `daemon` uses up the descriptors of its process,
// so it cannot share one with other tests.
for path in CommandLine.arguments.dropFirst() {
    fuzzDaemon(Array(try Data(contentsOf: URL(filePath: path))))
}
print("\(CommandLine.arguments.count - 1) inputs")
