//go:build linux

package test

import (
	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/ginkgo/v2/types"
	"github.com/onsi/gomega"
	"k8s.io/klog/v2"
)

// skips are the reasons for which the suite may skip a test, with the capability that the driver must then not advertise.
var skips = map[string]string{
	"GetCapacity not supported":                                "controller GET_CAPACITY",
	"Modify volume not supported":                              "controller MODIFY_VOLUME",
	"Modify Volume not supported":                              "controller MODIFY_VOLUME",
	"ControllerModifyVolume not supported":                     "controller MODIFY_VOLUME",
	"ControllerPublishVolume not supported":                    "controller PUBLISH_UNPUBLISH_VOLUME",
	"ControllerUnpublishVolume not supported":                  "controller PUBLISH_UNPUBLISH_VOLUME",
	"Controller Publish, UnpublishVolume not supported":        "controller PUBLISH_UNPUBLISH_VOLUME",
	"GetSnapshot not supported":                                "controller GET_SNAPSHOT",
	"ControllerGetVolumeHealth not supported":                  "controller GET_VOLUME_HEALTH",
	"ControllerListVolumeHealth not supported":                 "controller LIST_VOLUME_HEALTH",
	"ControllerGetNodeInfo not supported":                      "controller GET_NODE_INFO",
	"NodeGetInfo.controller_get_node_info field not supported": "node NODE_INFO_FROM_CONTROLLER",
	"NodeExpandVolume not supported":                           "node EXPAND_VOLUME",
	"NodeGetVolumeHealth not supported":                        "node GET_VOLUME_HEALTH",
	"NodeGetStorageHealth not supported":                       "node GET_STORAGE_HEALTH",
	"SNAPSHOT_ACCESSIBILITY_CONSTRAINTS not supported":         "plugin SNAPSHOT_ACCESSIBILITY_CONSTRAINTS",
	"GroupControllerService not supported":                     "plugin GROUP_CONTROLLER_SERVICE",
}

func sanitySuite(s *site) {
	k := s.newNode("n")
	config := sanity.NewTestConfig()
	config.Address, config.ControllerAddress = "unix://"+k.plugin.socket, "unix://"+s.controller.socket
	config.TargetPath, config.StagingPath = k.dir+"/target", k.dir+"/staging"
	config.IdempotentCount = 3
	klog.SetLogger(ginkgo.GinkgoLogr) // shown with a failure only
	defer sanity.GinkgoTest(&config).Finalize()
	var report types.Report
	ginkgo.ReportAfterSuite("skips", func(r types.Report) { report = r })
	gomega.RegisterFailHandler(ginkgo.Fail)
	suite, reporter := ginkgo.GinkgoConfiguration()
	reporter.NoColor, reporter.SilenceSkips, reporter.Succinct = true, true, true
	ginkgo.RunSpecs(s.t, "CSI sanity", suite, reporter)

	advertised := k.capabilities()
	for _, spec := range report.SpecReports.WithState(types.SpecStateSkipped) {
		if lacking, known := skips[spec.Failure.Message]; !known || advertised[lacking] {
			s.t.Errorf("%q was skipped: %s", spec.FullText(), spec.Failure.Message)
		}
	}
	passed := report.SpecReports.WithLeafNodeType(types.NodeTypeIt).CountWithState(types.SpecStatePassed)
	s.t.Logf("%d tests of the suite have passed", passed)
	if passed < 60 {
		s.t.Error("that is too few")
	}
	k.expectClean()
	s.expectTree(s.root)
}

func (k *kubelet) capabilities() map[string]bool {
	s, all := k.site, make(map[string]bool)
	plugin, err := csi.NewIdentityClient(k.plugin.conn).GetPluginCapabilities(s.ctx, &csi.GetPluginCapabilitiesRequest{})
	check(s.t, err)
	for _, c := range plugin.Capabilities {
		all["plugin "+c.GetService().GetType().String()] = true
	}
	controller, err := s.ControllerGetCapabilities(s.ctx, &csi.ControllerGetCapabilitiesRequest{})
	check(s.t, err)
	for _, c := range controller.Capabilities {
		all["controller "+c.GetRpc().GetType().String()] = true
	}
	node, err := k.NodeGetCapabilities(s.ctx, &csi.NodeGetCapabilitiesRequest{})
	check(s.t, err)
	for _, c := range node.Capabilities {
		all["node "+c.GetRpc().GetType().String()] = true
	}
	return all
}
