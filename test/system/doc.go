// Package system tests the whole product: a seeded random history of users, an operator and faults
// runs against real servers, beside a model of what the manual promises. It has only tests; run
// them with 'make suite NAME=system', as docs/testing.md describes.
//
// A seed turns on a subset of the procedures and faults. It repeats their order but not the timing.
// A day lasts 20 seconds. Rollbacks of machines are left to package sim. These invariants must hold:
//
//  1. Right bytes. A read gives the right bytes or an error, also beside concurrent writers or a slow
//     --writeback mount, and all protocols agree.
//  2. Durability. What was acknowledged stays until a user or a due rule removes it. A change that was
//     denied, or refused for space, has changed nothing.
//  3. Access. No key can do what it is denied, and none is refused what it is allowed.
//  4. Restores. A snapshot, a backup and an off-site point give back all that they promise. An off-site
//     point fits equal disks, with its keys and policies.
//  5. Reports. The losses that status and policy claim to survive are survived, while a quorum remains.
//     What "May stop" names can stop. df agrees with the disks.
//  6. Convergence. The cluster heals by itself or by the advice of the status. When all is deleted, the
//     space is back and the NameNodes' states are equal.
//
// Start reading at run.round. The tables are operations, settings, procedures, outages, damages
// and invariants. A new feature is a row in one of them, and changes what each seed does.
package system
