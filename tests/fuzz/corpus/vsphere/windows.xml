<?xml version="1.0" encoding="UTF-8"?>
<soapenv:Envelope xmlns:soapenc="http://schemas.xmlsoap.org/soap/encoding/"
 xmlns:soapenv="http://schemas.xmlsoap.org/soap/envelope/"
 xmlns:xsd="http://www.w3.org/2001/XMLSchema"
 xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
<soapenv:Body>
<RetrievePropertiesExResponse xmlns="urn:vim25"><returnval><objects><obj type="VirtualMachine">7</obj>
<propSet><name>config.bootOptions</name><val xsi:type="VirtualMachineBootOptions"><bootDelay>0</bootDelay>
 <efiSecureBootEnabled>true</efiSecureBootEnabled>
 <bootOrder xsi:type="VirtualMachineBootOptionsBootableCdromDevice"></bootOrder>
 <bootOrder xsi:type="VirtualMachineBootOptionsBootableDiskDevice"><deviceKey>2001</deviceKey></bootOrder></val></propSet>
<propSet><name>config.firmware</name><val xsi:type="xsd:string">efi</val></propSet>
<propSet><name>config.guestId</name><val xsi:type="xsd:string">windows2019srvNext_64Guest</val></propSet>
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
<VirtualDevice xsi:type="VirtualLsiLogicSASController"><key>1000</key>
 <deviceInfo><label>SCSI controller 0</label><summary>LSI Logic SAS</summary></deviceInfo>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>160</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>3</unitNumber>
 <busNumber>0</busNumber><sharedBus>noSharing</sharedBus></VirtualDevice>
<VirtualDevice xsi:type="VirtualDisk"><key>2000</key>
 <deviceInfo><label>Hard disk 1</label><summary>209,715,200 KB</summary></deviceInfo>
 <backing xsi:type="VirtualDiskFlatVer2BackingInfo"><fileName>[SAN 01] SQL Server/SQL Server_1.vmdk</fileName>
  <datastore type="Datastore">65a1f0c2-7b3e9d14-52c8-3cecef1a2b40</datastore><backingObjectId></backingObjectId>
  <diskMode>independent_persistent</diskMode><split>false</split><writeThrough>false</writeThrough>
  <thinProvisioned>true</thinProvisioned><uuid>6000C29a-41d7-0b6e-93f2-7c58e1a4d0b3</uuid><sharing>sharingNone</sharing></backing>
 <controllerKey>1000</controllerKey><unitNumber>0</unitNumber>
 <capacityInKB>209715200</capacityInKB><capacityInBytes>214748364800</capacityInBytes>
 <shares><shares>1000</shares><level>normal</level></shares></VirtualDevice>
<VirtualDevice xsi:type="VirtualDisk"><key>2001</key>
 <deviceInfo><label>Hard disk 2</label><summary>94,371,840 KB</summary></deviceInfo>
 <backing xsi:type="VirtualDiskFlatVer2BackingInfo"><fileName>[SAN 01] SQL Server/SQL Server-000002.vmdk</fileName>
  <datastore type="Datastore">65a1f0c2-7b3e9d14-52c8-3cecef1a2b40</datastore><backingObjectId></backingObjectId>
  <diskMode>persistent</diskMode><split>false</split><writeThrough>false</writeThrough>
  <thinProvisioned>true</thinProvisioned><uuid>6000C29a-41d7-0b6e-93f2-7c58e1a4d0b3</uuid>
  <parent><fileName>[SAN 01] SQL Server/SQL Server-000001.vmdk</fileName>
  <datastore type="Datastore">65a1f0c2-7b3e9d14-52c8-3cecef1a2b40</datastore><backingObjectId></backingObjectId>
  <diskMode>persistent</diskMode><split>false</split><writeThrough>false</writeThrough>
  <thinProvisioned>true</thinProvisioned><uuid>6000C29a-41d7-0b6e-93f2-7c58e1a4d0b3</uuid>
  <parent><fileName>[SAN 01] SQL Server/SQL Server.vmdk</fileName>
  <datastore type="Datastore">65a1f0c2-7b3e9d14-52c8-3cecef1a2b40</datastore><backingObjectId></backingObjectId>
  <diskMode>persistent</diskMode><split>false</split><writeThrough>false</writeThrough>
  <thinProvisioned>true</thinProvisioned><uuid>6000C29a-41d7-0b6e-93f2-7c58e1a4d0b3</uuid><sharing>sharingNone</sharing></parent>
  <deltaDiskFormat>seSparseFormat</deltaDiskFormat><deltaGrainSize>4</deltaGrainSize><sharing>sharingNone</sharing></parent>
  <deltaDiskFormat>seSparseFormat</deltaDiskFormat><deltaGrainSize>4</deltaGrainSize><sharing>sharingNone</sharing></backing>
 <controllerKey>1000</controllerKey><unitNumber>1</unitNumber>
 <capacityInKB>94371840</capacityInKB><capacityInBytes>96636764160</capacityInBytes>
 <shares><shares>1000</shares><level>normal</level></shares></VirtualDevice>
<VirtualDevice xsi:type="VirtualE1000e"><key>4000</key>
 <deviceInfo><label>Network adapter 1</label><summary></summary></deviceInfo>
 <backing xsi:type="VirtualEthernetCardNetworkBackingInfo"><deviceName>Office</deviceName>
  <useAutoDetect>false</useAutoDetect><network type="Network">HaNetwork-Office</network></backing>
 <connectable><startConnected>true</startConnected><allowGuestControl>true</allowGuestControl>
  <connected>true</connected><status>ok</status></connectable>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>192</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>7</unitNumber>
 <addressType>generated</addressType><macAddress>00:50:56:93:1e:4a</macAddress>
 <wakeOnLanEnabled>true</wakeOnLanEnabled></VirtualDevice>
<VirtualDevice xsi:type="VirtualVmxnet3"><key>4001</key>
 <deviceInfo><label>Network adapter 2</label><summary></summary></deviceInfo>
 <backing xsi:type="VirtualEthernetCardDistributedVirtualPortBackingInfo"><port>
  <switchUuid>50 13 7a 0e 44 b1 9c 2d-6f 85 d3 20 1b e7 a9 56</switchUuid>
  <portgroupKey>dvportgroup-1014</portgroupKey><portKey>12</portKey></port></backing>
 <connectable><startConnected>false</startConnected><allowGuestControl>true</allowGuestControl>
  <connected>false</connected><status>ok</status></connectable>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>1184</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>8</unitNumber>
 <addressType>generated</addressType><macAddress>00:50:56:93:B2:07</macAddress>
 <wakeOnLanEnabled>true</wakeOnLanEnabled></VirtualDevice>
<VirtualDevice xsi:type="VirtualTPM"><key>11000</key>
 <deviceInfo><label>Virtual TPM</label><summary>Virtual Trusted Platform Module</summary></deviceInfo></VirtualDevice>
<VirtualDevice xsi:type="VirtualSerialPort"><key>9000</key>
 <deviceInfo><label>Serial port 1</label><summary>Remote telnet://:7001</summary></deviceInfo>
 <controllerKey>400</controllerKey><unitNumber>0</unitNumber></VirtualDevice></val></propSet>
<propSet><name>config.hardware.memoryMB</name><val xsi:type="xsd:int">8192</val></propSet>
<propSet><name>config.hardware.numCPU</name><val xsi:type="xsd:int">4</val></propSet>
<propSet><name>config.hardware.numCoresPerSocket</name><val xsi:type="xsd:int">2</val></propSet>
<propSet><name>config.uuid</name><val xsi:type="xsd:string">4213f6b0-9a2d-c51e-7d48-e06b3a91c7f2</val></propSet>
<propSet><name>guest.ipStack</name><val xsi:type="ArrayOfGuestStackInfo">
<GuestStackInfo xsi:type="GuestStackInfo"><ipRouteConfig>
 <ipRoute><network>224.0.0.0</network><prefixLength>4</prefixLength><gateway><device>0</device></gateway></ipRoute>
 <ipRoute><network>0.0.0.0</network><prefixLength>0</prefixLength>
  <gateway><ipAddress>192.0.2.1</ipAddress><device>0</device></gateway></ipRoute></ipRouteConfig></GuestStackInfo></val></propSet>
<propSet><name>guest.net</name><val xsi:type="ArrayOfGuestNicInfo">
<GuestNicInfo xsi:type="GuestNicInfo"><network>Office</network><ipAddress>192.0.2.40</ipAddress>
 <macAddress>00:50:56:93:1e:4a</macAddress><connected>true</connected><deviceConfigId>4000</deviceConfigId>
 <dnsConfig><dhcp>false</dhcp><ipAddress>192.0.2.10</ipAddress><ipAddress>192.0.2.11</ipAddress></dnsConfig>
 <ipConfig><ipAddress><ipAddress>fe80::1c50:e58e:22cb:9c61</ipAddress><prefixLength>64</prefixLength>
  <origin>linklayer</origin><state>unknown</state></ipAddress>
  <ipAddress><ipAddress>192.0.2.40</ipAddress><prefixLength>24</prefixLength>
  <origin>manual</origin><state>preferred</state></ipAddress></ipConfig></GuestNicInfo></val></propSet>
<propSet><name>name</name><val xsi:type="xsd:string">SQL Server</val></propSet>
<propSet><name>runtime.powerState</name><val xsi:type="VirtualMachinePowerState">poweredOn</val></propSet>
<propSet><name>snapshot</name><val xsi:type="VirtualMachineSnapshotInfo">
 <currentSnapshot type="VirtualMachineSnapshot">7-snapshot-2</currentSnapshot>
 <rootSnapshotList><snapshot type="VirtualMachineSnapshot">7-snapshot-1</snapshot><vm type="VirtualMachine">7</vm>
  <name>before the update</name><id>1</id><state>poweredOff</state><quiesced>false</quiesced>
  <childSnapshotList><snapshot type="VirtualMachineSnapshot">7-snapshot-2</snapshot><vm type="VirtualMachine">7</vm>
  <name>move</name><id>2</id><state>poweredOff</state><quiesced>true</quiesced></childSnapshotList></rootSnapshotList></val></propSet>
<propSet><name>summary.storage</name><val xsi:type="VirtualMachineStorageSummary"><committed>98784247808</committed>
 <uncommitted>10737418240</uncommitted><unshared>98784247808</unshared></val></propSet>
</objects></returnval></RetrievePropertiesExResponse>
</soapenv:Body>
</soapenv:Envelope>
