#!/bin/busybox sh
# The first process of the emulated machine: goes on with the Debian that is on the disk, and has systemd there run the steps.

/bin/busybox --install -s /bin
export PATH=/bin

mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
depmod
modprobe -a virtio_pci virtio_blk veth sch_ingress cls_bpf
mkdir /disk
until mount /dev/vda /disk; do sleep 0.1; done

cp /bin/busybox /disk/usr/local/bin/
mkdir /disk/trial
cp /steps /packages/* /steps.sh /disk/trial/
units=/disk/etc/systemd/system
cat >$units/trial.service <<END
[Service]
ExecStart=/bin/sh /trial/steps.sh
WorkingDirectory=/trial
StandardOutput=tty
StandardError=tty
END
mkdir -p $units/multi-user.target.wants
ln -s ../trial.service $units/multi-user.target.wants/
# Its prompt would get in between.
ln -s /dev/null $units/serial-getty@ttyS0.service

umount /dev /sys /proc
exec switch_root /disk /sbin/init
