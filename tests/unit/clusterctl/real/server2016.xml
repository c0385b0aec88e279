<?xml version="1.0" encoding="UTF-8"?>
<soapenv:Envelope xmlns:soapenc="http://schemas.xmlsoap.org/soap/encoding/"
 xmlns:soapenv="http://schemas.xmlsoap.org/soap/envelope/"
 xmlns:xsd="http://www.w3.org/2001/XMLSchema"
 xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
<soapenv:Body>
<RetrievePropertiesExResponse xmlns="urn:vim25"><returnval><objects><obj type="VirtualMachine">vm-127</obj>
<propSet><name>config.bootOptions</name><val xsi:type="VirtualMachineBootOptions"><bootDelay>0</bootDelay>
 <enterBIOSSetup>false</enterBIOSSetup><efiSecureBootEnabled>true</efiSecureBootEnabled>
 <bootRetryEnabled>false</bootRetryEnabled><bootRetryDelay>10000</bootRetryDelay>
 <networkBootProtocol>ipv4</networkBootProtocol></val></propSet>
<propSet><name>config.firmware</name><val xsi:type="xsd:string">efi</val></propSet>
<propSet><name>config.guestId</name><val xsi:type="xsd:string">windows9Server64Guest</val></propSet>
<propSet><name>config.hardware.device</name><val xsi:type="ArrayOfVirtualDevice">
<VirtualDevice xsi:type="VirtualIDEController"><key>200</key><deviceInfo><label>IDE 0</label><summary>IDE 0</summary>
 </deviceInfo><busNumber>0</busNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualIDEController"><key>201</key><deviceInfo><label>IDE 1</label><summary>IDE 1</summary>
 </deviceInfo><busNumber>1</busNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualPS2Controller"><key>300</key><deviceInfo><label>PS2 controller 0</label>
 <summary>PS2 controller 0</summary></deviceInfo><busNumber>0</busNumber><device>600</device>
 <device>700</device></VirtualDevice>
<VirtualDevice xsi:type="VirtualPCIController"><key>100</key><deviceInfo><label>PCI controller 0</label>
 <summary>PCI controller 0</summary></deviceInfo><busNumber>0</busNumber><device>500</device><device>12000</device>
 <device>14000</device><device>1000</device><device>15000</device><device>4000</device></VirtualDevice>
<VirtualDevice xsi:type="VirtualSIOController"><key>400</key><deviceInfo><label>SIO controller 0</label>
 <summary>SIO controller 0</summary></deviceInfo><busNumber>0</busNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualKeyboard"><key>600</key><deviceInfo><label>Keyboard </label><summary>Keyboard</summary>
 </deviceInfo><controllerKey>300</controllerKey><unitNumber>0</unitNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualPointingDevice"><key>700</key><deviceInfo><label>Pointing device</label>
 <summary>Pointing device; Device</summary></deviceInfo><backing xsi:type="VirtualPointingDeviceDeviceBackingInfo">
 <deviceName></deviceName><useAutoDetect>false</useAutoDetect>
 <hostPointingDevice>autodetect</hostPointingDevice></backing><controllerKey>300</controllerKey>
 <unitNumber>1</unitNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualMachineVideoCard"><key>500</key><deviceInfo><label>Video card </label>
 <summary>Video card</summary></deviceInfo><controllerKey>100</controllerKey><unitNumber>0</unitNumber>
 <videoRamSizeInKB>8192</videoRamSizeInKB><numDisplays>1</numDisplays><useAutoDetect>false</useAutoDetect>
 <enable3DSupport>false</enable3DSupport><use3dRenderer>automatic</use3dRenderer>
 <graphicsMemorySizeInKB>262144</graphicsMemorySizeInKB></VirtualDevice>
<VirtualDevice xsi:type="VirtualMachineVMCIDevice"><key>12000</key><deviceInfo><label>VMCI device</label>
 <summary>Device on the virtual machine PCI bus that provides support for the virtual machine communication
 interface</summary></deviceInfo><slotInfo xsi:type="VirtualDevicePciBusSlotInfo">
 <pciSlotNumber>32</pciSlotNumber></slotInfo><controllerKey>100</controllerKey><unitNumber>17</unitNumber>
 <id>1313253060</id><allowUnrestrictedCommunication>false</allowUnrestrictedCommunication>
 <filterEnable>true</filterEnable></VirtualDevice>
<VirtualDevice xsi:type="VirtualUSBXHCIController"><key>14000</key><deviceInfo><label>USB xHCI controller </label>
 <summary>USB xHCI controller</summary></deviceInfo><slotInfo xsi:type="VirtualDevicePciBusSlotInfo">
 <pciSlotNumber>224</pciSlotNumber></slotInfo><controllerKey>100</controllerKey><unitNumber>23</unitNumber>
 <busNumber>0</busNumber><autoConnectDevices>false</autoConnectDevices></VirtualDevice>
<VirtualDevice xsi:type="VirtualLsiLogicSASController"><key>1000</key><deviceInfo><label>SCSI controller 0</label>
 <summary>LSI Logic SAS</summary></deviceInfo><slotInfo xsi:type="VirtualDevicePciBusSlotInfo">
 <pciSlotNumber>160</pciSlotNumber></slotInfo><controllerKey>100</controllerKey><unitNumber>3</unitNumber>
 <busNumber>0</busNumber><device>2000</device><hotAddRemove>true</hotAddRemove><sharedBus>noSharing</sharedBus>
 <scsiCtlrUnitNumber>7</scsiCtlrUnitNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualAHCIController"><key>15000</key><deviceInfo><label>SATA controller 0</label>
 <summary>AHCI</summary></deviceInfo><slotInfo xsi:type="VirtualDevicePciBusSlotInfo">
 <pciSlotNumber>33</pciSlotNumber></slotInfo><controllerKey>100</controllerKey><unitNumber>24</unitNumber>
 <busNumber>0</busNumber><device>16000</device></VirtualDevice>
<VirtualDevice xsi:type="VirtualCdrom"><key>16000</key><deviceInfo><label>CD/DVD drive 1</label>
 <summary>Remote device</summary></deviceInfo><backing xsi:type="VirtualCdromRemotePassthroughBackingInfo">
 <deviceName></deviceName><useAutoDetect>false</useAutoDetect><exclusive>false</exclusive></backing><connectable>
 <startConnected>false</startConnected><allowGuestControl>true</allowGuestControl><connected>false</connected>
 <status>untried</status></connectable><controllerKey>15000</controllerKey><unitNumber>0</unitNumber></VirtualDevice>
<VirtualDevice xsi:type="VirtualDisk"><key>2000</key><deviceInfo><label>Hard disk 1</label>
 <summary>20,971,520 KB</summary></deviceInfo><backing xsi:type="VirtualDiskFlatVer2BackingInfo">
 <fileName>[datastore1] Proof Server/Proof Server.vmdk</fileName><datastore type="Datastore">datastore-15</datastore>
 <backingObjectId></backingObjectId><diskMode>persistent</diskMode><split>false</split>
 <writeThrough>false</writeThrough><thinProvisioned>false</thinProvisioned>
 <uuid>6000C290-0000-0000-0000-000000000006</uuid><contentId>25e90cc78f1d011abab8b6dd0dfb59d5</contentId>
 <digestEnabled>false</digestEnabled><sharing>sharingNone</sharing></backing><controllerKey>1000</controllerKey>
 <unitNumber>0</unitNumber><capacityInKB>20971520</capacityInKB><capacityInBytes>21474836480</capacityInBytes><shares>
 <shares>1000</shares><level>normal</level></shares><storageIOAllocation><limit>-1</limit><shares><shares>1000</shares>
 <level>normal</level></shares><reservation>0</reservation></storageIOAllocation><diskObjectId>41-2000</diskObjectId>
 <nativeUnmanagedLinkedClone>false</nativeUnmanagedLinkedClone></VirtualDevice>
<VirtualDevice xsi:type="VirtualE1000e"><key>4000</key><deviceInfo><label>Network adapter 1</label>
 <summary>VM Network</summary></deviceInfo><backing xsi:type="VirtualEthernetCardNetworkBackingInfo">
 <deviceName>VM Network</deviceName><useAutoDetect>false</useAutoDetect><network type="Network">network-16</network>
 </backing><connectable><migrateConnect>unset</migrateConnect><startConnected>true</startConnected>
 <allowGuestControl>true</allowGuestControl><connected>true</connected><status>ok</status></connectable>
 <slotInfo xsi:type="VirtualDevicePciBusSlotInfo"><pciSlotNumber>192</pciSlotNumber></slotInfo>
 <controllerKey>100</controllerKey><unitNumber>7</unitNumber><addressType>assigned</addressType>
 <macAddress>00:50:56:00:00:06</macAddress><wakeOnLanEnabled>true</wakeOnLanEnabled><resourceAllocation>
 <reservation>0</reservation><share><shares>50</shares><level>normal</level></share>
 <limit>-1</limit></resourceAllocation><uptCompatibilityEnabled>false</uptCompatibilityEnabled></VirtualDevice>
</val></propSet>
<propSet><name>config.hardware.memoryMB</name><val xsi:type="xsd:int">4096</val></propSet>
<propSet><name>config.hardware.numCPU</name><val xsi:type="xsd:int">2</val></propSet>
<propSet><name>config.hardware.numCoresPerSocket</name><val xsi:type="xsd:int">1</val></propSet>
<propSet><name>config.uuid</name><val xsi:type="xsd:string">42340000-0000-0000-0000-000000000006</val></propSet>
<propSet><name>name</name><val xsi:type="xsd:string">Proof Server</val></propSet>
<propSet><name>runtime.powerState</name><val xsi:type="VirtualMachinePowerState">poweredOn</val></propSet>
</objects></returnval></RetrievePropertiesExResponse>
</soapenv:Body>
</soapenv:Envelope>
