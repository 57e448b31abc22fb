extension Array {
    /// Returns the index of the first element that `matches`, or `count` if none does, by binary
    /// search. All later elements must match too.
    @inlinable package func partitioningIndex(where matches: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if matches(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
