package migrate

// Interrupted returns options with which an import calls f after each step.
func (o ImportOptions) Interrupted(f func(step string) error) ImportOptions {
	o.interrupt = f
	return o
}

// MaxBranchSelector is the length in bytes of the longest selector for the messages of a branch.
const MaxBranchSelector = maxBranchSelector
