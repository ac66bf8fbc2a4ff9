// Package controller is the CSI controller service. It checks requests, and leaves the work to package volumes.
package controller
