//go:build !unix

package dashboard

func ignoreBackgroundReads() {}
