import DaemonFuzzing
import FuzzInput

// The part `daemon` uses up the descriptors of its process, so it cannot share one with other tests.
let inputs = try Corpus.seeds(of: "daemon") + Corpus.found(for: "daemon")
inputs.forEach(fuzzDaemon)
print(inputs.count)
