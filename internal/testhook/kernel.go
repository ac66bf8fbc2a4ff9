package testhook

import "context"

// Kernel stands in for the kernel: it sends requests to fileSystem, which is a fuse.RawFileSystem. So a mount can run
// in virtual time and without FUSE. The mount ends when the function returns.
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
