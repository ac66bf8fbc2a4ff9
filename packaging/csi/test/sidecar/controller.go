package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

const volumesPath = "/api/v1/persistentvolumes"

type object = map[string]any

// resource has the fields of claims and of volumes that are needed here.
type resource struct {
	Metadata struct {
		Name, Namespace, UID string
		Annotations          map[string]string
	}
	Spec struct {
		AccessModes                  []string
		StorageClassName, VolumeName string
		Resources                    struct{ Requests size }
		CSI                          struct{ VolumeHandle string }
	}
	Status struct {
		Phase    string
		Capacity size
	}
}

type size struct{ Storage string }

func (s size) capacityRange() (*csi.CapacityRange, error) {
	var count int64
	var unit string
	_, err := fmt.Sscanf(s.Storage, "%d%s", &count, &unit)
	factor, known := map[string]int64{"Mi": 1 << 20, "Gi": 1 << 30}[unit]
	if err != nil || !known {
		return nil, fmt.Errorf("the size %q is not in Mi or Gi", s.Storage)
	}
	return &csi.CapacityRange{RequiredBytes: count * factor}, nil
}

type controller struct {
	api    *apiServer
	driver csi.ControllerClient
}

// each visits the resources of a list that have an annotation with the name of the driver.
func (c controller) each(path, annotation string, visit func(resource) error) error {
	var list struct{ Items []resource }
	if err := c.api.call(http.MethodGet, path, nil, &list); err != nil {
		return err
	}
	for _, item := range list.Items {
		if item.Metadata.Annotations[annotation] != driver {
			continue
		}
		if err := visit(item); err != nil {
			return err
		}
	}
	return nil
}

func (c controller) eachClaim(visit func(resource) error) error {
	return c.each("/api/v1/persistentvolumeclaims", "volume.kubernetes.io/storage-provisioner", visit)
}

func (c controller) provision() error {
	if err := c.eachClaim(c.create); err != nil {
		return err
	}
	return c.each(volumesPath, "pv.kubernetes.io/provisioned-by", c.delete)
}

func (c controller) resize() error { return c.eachClaim(c.expand) }

func (c controller) create(claim resource) error {
	if claim.Spec.VolumeName != "" {
		return nil
	}
	capacity, err := claim.Spec.Resources.Requests.capacityRange()
	if err != nil {
		return err
	}
	var class struct {
		Parameters   map[string]string
		MountOptions []string
	}
	if err := c.api.call(http.MethodGet, "/apis/storage.k8s.io/v1/storageclasses/"+claim.Spec.StorageClassName, nil, &class); err != nil {
		return err
	}
	name := "pvc-" + claim.Metadata.UID
	parameters := map[string]string{
		"csi.storage.k8s.io/pv/name": name, "csi.storage.k8s.io/pvc/name": claim.Metadata.Name, "csi.storage.k8s.io/pvc/namespace": claim.Metadata.Namespace,
	}
	maps.Copy(parameters, class.Parameters)
	mode := map[string]csi.VolumeCapability_AccessMode_Mode{
		"ReadWriteOnce": csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER,
		"ReadWriteMany": csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER,
	}[claim.Spec.AccessModes[0]]
	created, err := c.driver.CreateVolume(context.Background(), &csi.CreateVolumeRequest{
		Name: name, CapacityRange: capacity, Parameters: parameters,
		VolumeCapabilities: []*csi.VolumeCapability{{
			AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode},
			AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: class.MountOptions}},
		}},
	})
	if err != nil {
		return err
	}
	return c.api.call(http.MethodPost, volumesPath, object{
		"apiVersion": "v1", "kind": "PersistentVolume",
		"metadata": object{"name": name, "annotations": object{"pv.kubernetes.io/provisioned-by": driver}},
		"spec": object{
			"storageClassName": claim.Spec.StorageClassName, "accessModes": claim.Spec.AccessModes, "mountOptions": class.MountOptions,
			"capacity": object{"storage": claim.Spec.Resources.Requests.Storage}, "persistentVolumeReclaimPolicy": "Delete",
			"claimRef": object{"namespace": claim.Metadata.Namespace, "name": claim.Metadata.Name, "uid": claim.Metadata.UID},
			"csi":      object{"driver": driver, "volumeHandle": created.Volume.VolumeId},
		},
	}, nil)
}

func (c controller) delete(volume resource) error {
	if volume.Status.Phase != "Released" {
		return nil
	}
	if _, err := c.driver.DeleteVolume(context.Background(), &csi.DeleteVolumeRequest{VolumeId: volume.Spec.CSI.VolumeHandle}); err != nil {
		return err
	}
	return c.api.call(http.MethodDelete, volumesPath+"/"+volume.Metadata.Name, nil, nil)
}

func (c controller) expand(claim resource) error {
	wanted := claim.Spec.Resources.Requests
	if claim.Status.Phase != "Bound" || claim.Status.Capacity == wanted {
		return nil
	}
	capacity, err := wanted.capacityRange()
	if err != nil {
		return err
	}
	volumePath := volumesPath + "/" + claim.Spec.VolumeName
	var volume resource
	if err := c.api.call(http.MethodGet, volumePath, nil, &volume); err != nil {
		return err
	}
	_, err = c.driver.ControllerExpandVolume(context.Background(), &csi.ControllerExpandVolumeRequest{VolumeId: volume.Spec.CSI.VolumeHandle, CapacityRange: capacity})
	if err != nil {
		return err
	}
	patch := object{"capacity": object{"storage": wanted.Storage}}
	if err := c.api.call(http.MethodPatch, volumePath, object{"spec": patch}, nil); err != nil {
		return err
	}
	statusPath := fmt.Sprintf("/api/v1/namespaces/%s/persistentvolumeclaims/%s/status", claim.Metadata.Namespace, claim.Metadata.Name)
	return c.api.call(http.MethodPatch, statusPath, object{"status": patch}, nil)
}
