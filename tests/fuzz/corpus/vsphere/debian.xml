<?xml version="1.0" encoding="UTF-8"?>
<soapenv:Envelope xmlns:soapenc="http://schemas.xmlsoap.org/soap/encoding/"
 xmlns:soapenv="http://schemas.xmlsoap.org/soap/envelope/"
 xmlns:xsd="http://www.w3.org/2001/XMLSchema"
 xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
<soapenv:Body>
<RetrievePropertiesExResponse xmlns="urn:vim25"><returnval><objects><obj type="VirtualMachine">1</obj>
<propSet><name>config.bootOptions</name><val xsi:type="VirtualMachineBootOptions"><bootDelay>0</bootDelay>
 <efiSecureBootEnabled>false</efiSecureBootEnabled></val></propSet>
<propSet><name>config.firmware</name><val xsi:type="xsd:string">bios</val></propSet>
<propSet><name>config.guestId</name><val xsi:type="xsd:string">debian12_64Guest</val></propSet>
<propSet><name>config.hardware.device</name><val xsi:type="ArrayOfVirtualDevice">
<VirtualDevice xsi:type="VirtualIDEController"><key>200</key>
 <deviceInfo><label>IDE 0</label><summary>IDE 0</summary></deviceInfo>
 <busNumber>0</busNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualPCIController"><key>100</key>
 <deviceInfo><label>PCI controller 0</label><summary>PCI controller 0</summary></deviceInfo>
 <busNumber>0</busNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualMachineVideoCard"><key>500</key>
 <deviceInfo><label>Video card </label><summary>Video card</summary></deviceInfo>
 <controllerKey>100</controllerKey><unitNumber>0</unitNumber>
 <videoRamSizeInKB>4096</videoRamSizeInKB></VirtualDevice>
<VirtualDevice xsi:type="VirtualMachineVMCIDevice"><key>12000</key>
 <deviceInfo><label>VMCI device</label><summary>Device on the virtual machine PCI bus</summary></deviceInfo>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>32</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>17</unitNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualAHCIController"><key>15000</key>
 <deviceInfo><label>SATA controller 0</label><summary>AHCI</summary></deviceInfo>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>33</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>24</unitNumber>
 <busNumber>0</busNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualCdrom"><key>16000</key>
 <deviceInfo><label>CD/DVD drive 1</label><summary>ISO [datastore1] iso/install.iso</summary></deviceInfo>
 <backing xsi:type="VirtualCdromIsoBackingInfo"><fileName>[datastore1] iso/install.iso</fileName></backing>
 <connectable><startConnected>false</startConnected><allowGuestControl>true</allowGuestControl>
  <connected>false</connected><status>ok</status></connectable>
 <controllerKey>15000</controllerKey><unitNumber>0</unitNumber></VirtualDevice>
<VirtualDevice xsi:type="ParaVirtualSCSIController"><key>1000</key>
 <deviceInfo><label>SCSI controller 0</label><summary>VMware paravirtual SCSI</summary></deviceInfo>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>160</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>3</unitNumber>
 <busNumber>0</busNumber><sharedBus>noSharing</sharedBus></VirtualDevice>
<VirtualDevice xsi:type="VirtualDisk"><key>2000</key>
 <deviceInfo><label>Hard disk 1</label><summary>16,777,216 KB</summary></deviceInfo>
 <backing xsi:type="VirtualDiskFlatVer2BackingInfo"><fileName>[datastore1] web1/web1.vmdk</fileName>
  <datastore type="Datastore">65a1f0c2-7b3e9d14-52c8-3cecef1a2b40</datastore><backingObjectId></backingObjectId>
  <diskMode>persistent</diskMode><split>false</split><writeThrough>false</writeThrough>
  <thinProvisioned>true</thinProvisioned><uuid>6000C29a-41d7-0b6e-93f2-7c58e1a4d0b3</uuid><sharing>sharingNone</sharing></backing>
 <controllerKey>1000</controllerKey><unitNumber>0</unitNumber>
 <capacityInKB>16777216</capacityInKB><capacityInBytes>17179869184</capacityInBytes>
 <shares><shares>1000</shares><level>normal</level></shares></VirtualDevice>
<VirtualDevice xsi:type="VirtualVmxnet3"><key>4000</key>
 <deviceInfo><label>Network adapter 1</label><summary></summary></deviceInfo>
 <backing xsi:type="VirtualEthernetCardNetworkBackingInfo"><deviceName>VM Network</deviceName>
  <useAutoDetect>false</useAutoDetect><network type="Network">HaNetwork-VM Network</network></backing>
 <connectable><startConnected>true</startConnected><allowGuestControl>true</allowGuestControl>
  <connected>true</connected><status>ok</status></connectable>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>192</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>7</unitNumber>
 <addressType>generated</addressType><macAddress>00:0c:29:7c:5d:80</macAddress>
 <wakeOnLanEnabled>true</wakeOnLanEnabled></VirtualDevice></val></propSet>
<propSet><name>config.hardware.memoryMB</name><val xsi:type="xsd:int">512</val></propSet>
<propSet><name>config.hardware.numCPU</name><val xsi:type="xsd:int">1</val></propSet>
<propSet><name>config.hardware.numCoresPerSocket</name><val xsi:type="xsd:int">1</val></propSet>
<propSet><name>config.uuid</name><val xsi:type="xsd:string">564d8a31-0c7e-52b9-e4a6-19f3b27c5d80</val></propSet>
<propSet><name>guest.ipStack</name><val xsi:type="ArrayOfGuestStackInfo">
<GuestStackInfo xsi:type="GuestStackInfo"><ipRouteConfig>
 <ipRoute><network>224.0.0.0</network><prefixLength>4</prefixLength><gateway><device>0</device></gateway></ipRoute>
 <ipRoute><network>0.0.0.0</network><prefixLength>0</prefixLength>
  <gateway><ipAddress>10.80.0.254</ipAddress><device>0</device></gateway></ipRoute></ipRouteConfig></GuestStackInfo></val></propSet>
<propSet><name>guest.net</name><val xsi:type="ArrayOfGuestNicInfo">
<GuestNicInfo xsi:type="GuestNicInfo"><network>VM Network</network><ipAddress>10.80.0.77</ipAddress>
 <macAddress>00:0c:29:7c:5d:80</macAddress><connected>true</connected><deviceConfigId>4000</deviceConfigId>
 <ipConfig><ipAddress><ipAddress>fe80::1c50:e58e:22cb:9c61</ipAddress><prefixLength>64</prefixLength>
  <origin>linklayer</origin><state>unknown</state></ipAddress>
  <ipAddress><ipAddress>10.80.0.77</ipAddress><prefixLength>24</prefixLength>
  <state>preferred</state></ipAddress></ipConfig></GuestNicInfo></val></propSet>
<propSet><name>name</name><val xsi:type="xsd:string">web1</val></propSet>
<propSet><name>runtime.powerState</name><val xsi:type="VirtualMachinePowerState">poweredOn</val></propSet>
<propSet><name>summary.storage</name><val xsi:type="VirtualMachineStorageSummary"><committed>4831838208</committed>
 <uncommitted>10737418240</uncommitted><unshared>4831838208</unshared></val></propSet>
</objects></returnval></RetrievePropertiesExResponse>
</soapenv:Body>
</soapenv:Envelope>
