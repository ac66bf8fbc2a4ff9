package fsm

// ChangesUserData tells whether a command changes files, their settings or rights, or begins such a change.
// The leader refuses such commands once it knows that most NameNodes were rolled back, because the recovery would lose
// them. The other commands keep the cluster running, or serve readers.
func (s *State) ChangesUserData(command Command) bool {
	switch command.(type) {
	// In general the command's footprint (mount_footprints.go) tells. These are the exceptions.
	case *LogIn: // readers must still be able to sign in
		return false
	case *BeginUpload, *beginUploadOwn, *EmptyTrash, *TakeSnapshot, *DeleteSnapshot, *ScheduleSnapshots,
		*AddKey, *RemoveCredential, *SetWebhook, *RemoveWebhook:
		return true
	}
	f, _ := s.footprintOf(command)
	return len(f.changes) > 0 || f.key != "" || f.everything
}
