package fsm

// ChangesUserData tells whether a command changes files, their settings or rights, or begins such a change.
// The others keep the cluster running, or serve readers.
func (s *State) ChangesUserData(command Command) bool {
	switch command.(type) {
	case *LogIn:
		return false
	case *BeginUpload, *beginUploadOwn, *EmptyTrash, *TakeSnapshot, *DeleteSnapshot, *ScheduleSnapshots,
		*AddKey, *RemoveCredential, *SetWebhook, *RemoveWebhook:
		return true
	}
	f, _ := s.footprintOf(command)
	return len(f.changes) > 0 || f.key != "" || f.everything
}
