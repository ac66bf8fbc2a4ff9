// Package pairs is what a NameNode knows about pairs: two shards of one stripe that a DataNode keeps
// on different disks. With them, three servers store 4+2, and survive any one server or any two disks.
//
// The NameNodes know no disks, and the state does not record which shards make a pair. Four rules make
// that safe:
//
//  1. No DataNode keeps more than two shards of a stripe, and never more than its parity. The state
//     machine checks that at the seal, and a DataNode before it trims.
//  2. No replica is trimmed, and no stripe is sealed, before each holder of a pair has expressly
//     confirmed it on two disks. The orders to audit and to trim name the partners.
//  3. No move within a DataNode puts a pair on one disk. The DataNode asks the leader before a move.
//  4. A pair that is on one disk anyway is reported in every heartbeat, until it is separated. A rebuild
//     makes one rather than leave a shard missing. So may a disk that returns, or a copied directory,
//     which is why a DataNode sweeps its chunks after each start and change of disks.
//
// Package striping decides where pairs are made, and package repair counts what they survive.
package pairs
