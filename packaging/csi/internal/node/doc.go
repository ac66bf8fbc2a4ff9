// Package node is the CSI node service. It holds no state and no mount process: the mounter stages
// volumes, and the kernel's mount table says what is published.
//
// To stage a volume is to mount it once on the node. To publish it is to bind that mount at a target, the path at
// which one pod gets the volume.
package node
