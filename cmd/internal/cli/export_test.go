package cli

// UntilHangup is the context of client subcommands, which the end of the terminal ends.
var UntilHangup = untilHangup
