// Package inproc is a whole cluster inside one process: NameNodes that elect a leader, and
// DataNodes, with the shipped defaults. Run starts one for the length of a test.
//
// Inside virtual.Run the cluster runs in virtual time on a network in memory, and offers faults:
// Cut, Delay, SlowDisk, SetClock and Crash. Outside, as a kernel mount needs it, it uses TCP on
// loopback. Stop and Start end and begin one node gracefully, on the same ports and directories.
//
// Files and fsyncs are real. Kills and power cuts need processes of their own: see test/faults.
package inproc
