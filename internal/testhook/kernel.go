package testhook

import "context"

// Kernel makes the requests of the kernel to a fuse.RawFileSystem, so that a mount runs in virtual
// time and without FUSE. The mount ends when it returns.
type Kernel func(fileSystem any)

type kernelKey struct{}

// WithKernel returns a context with which mount.Serve mounts nothing, and calls the driver instead.
func WithKernel(ctx context.Context, driver Kernel) context.Context {
	return context.WithValue(ctx, kernelKey{}, driver)
}

// KernelFrom returns the driver of ctx, or nil.
func KernelFrom(ctx context.Context) Kernel {
	driver, _ := ctx.Value(kernelKey{}).(Kernel)
	return driver
}
