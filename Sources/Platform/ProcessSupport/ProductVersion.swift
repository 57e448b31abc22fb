/// The bare number, as JSON, metrics and package names use it.
package let productVersion: String = "0.7.0"
