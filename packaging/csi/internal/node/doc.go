// Package node is the CSI node service. It holds no state and no mount process: the mounter stages
// volumes, and the kernel's mount table says what is published.
package node
