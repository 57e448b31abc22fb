// SwiftPM requires a header. This target has only constructors.
