package cli

// UntilHangup is the context of client verbs, which the end of the terminal ends.
var UntilHangup = untilHangup
