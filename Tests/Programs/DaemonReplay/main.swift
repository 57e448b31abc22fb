import DaemonFuzzing
import FuzzInput

// The `daemon` target exhausts its process's descriptors, so it needs its own process.
let inputs = try Corpus.seeds(of: "daemon") + Corpus.found(for: "daemon")
inputs.forEach(fuzzDaemon)
print(inputs.count)
