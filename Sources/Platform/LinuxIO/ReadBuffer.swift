/// Returns `count` zero bytes. In a module without Swift's optimizer, `Array(repeating:count:)` makes
/// a call for each byte.
@inline(never)
package func makeReadBuffer(count: Int) -> [UInt8] {
    [UInt8](repeating: 0, count: count)
}
