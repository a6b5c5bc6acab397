// Generated from proto/agent.proto and proto/health.proto by lib/rpc/src/generate.ts.
// @ts-nocheck
import protobuf from 'protobufjs/minimal.js';

const { Reader, Writer, util } = protobuf;
type MessageType = Pick<import('protobufjs').Type, 'encode' | 'decode' | 'fromObject' | 'toObject'>;

function $Timestamp(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Timestamp.prototype.seconds = util.Long.fromNumber(0, false);
$Timestamp.prototype.nanos = 0;
$Timestamp.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.seconds!=null&&Object.hasOwnProperty.call(m,"seconds")&&(typeof m.seconds==="object"?m.seconds.low||m.seconds.high:m.seconds!==0))
  w.uint32(8).int64(m.seconds)
  if(m.nanos!=null&&Object.hasOwnProperty.call(m,"nanos")&&m.nanos!==0)
  w.uint32(16).int32(m.nanos)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Timestamp.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $Timestamp
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(typeof(v=r.int64())==="object"?v.low||v.high:v!==0)
  m.seconds=v
  else
  delete m.seconds
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.int32())
  m.nanos=v
  else
  delete m.nanos
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$Timestamp.fromObject = function (d,q){
  if(d instanceof $Timestamp)
  return d
  if(!util.isObject(d))
  throw TypeError(".google.protobuf.Timestamp: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Timestamp
  if(d.seconds!=null){
  if(typeof d.seconds==="object"?d.seconds.low||d.seconds.high:Number(d.seconds)!==0){
  if(util.Long)
  m.seconds=util.Long.fromValue(d.seconds,false)
  else if(typeof d.seconds==="string")
  m.seconds=parseInt(d.seconds,10)
  else if(typeof d.seconds==="number")
  m.seconds=d.seconds
  else if(typeof d.seconds==="object")
  m.seconds=new util.LongBits(d.seconds.low>>>0,d.seconds.high>>>0).toNumber()
  }
  }
  if(d.nanos!=null){
  if(Number(d.nanos)!==0){
  m.nanos=d.nanos|0
  }
  }
  return m
};
$Timestamp.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  if(util.Long){
  var n=new util.Long(0,0,false)
  d.seconds=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.seconds=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.nanos=0
  }
  if(m.seconds!=null&&Object.hasOwnProperty.call(m,"seconds")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.seconds=typeof m.seconds==="number"?BigInt(m.seconds):util.Long.fromBits(m.seconds.low>>>0,m.seconds.high>>>0,false).toBigInt()
  else if(typeof m.seconds==="number")
  d.seconds=o.longs===String?String(m.seconds):m.seconds
  else
  d.seconds=o.longs===String?util.Long.prototype.toString.call(m.seconds):o.longs===Number?new util.LongBits(m.seconds.low>>>0,m.seconds.high>>>0).toNumber():m.seconds
  }
  if(m.nanos!=null&&Object.hasOwnProperty.call(m,"nanos")){
  d.nanos=m.nanos
  }
  return d
};

function $Cursor(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Cursor.prototype.incarnation = "";
$Cursor.prototype.sequence = util.Long.fromNumber(0, true);
$Cursor.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.incarnation!=null&&Object.hasOwnProperty.call(m,"incarnation")&&m.incarnation!=="")
  w.uint32(10).string(m.incarnation)
  if(m.sequence!=null&&Object.hasOwnProperty.call(m,"sequence")&&(typeof m.sequence==="object"?m.sequence.low||m.sequence.high:m.sequence!==0))
  w.uint32(16).uint64(m.sequence)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Cursor.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $Cursor
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.incarnation=v
  else
  delete m.incarnation
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.sequence=v
  else
  delete m.sequence
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$Cursor.fromObject = function (d,q){
  if(d instanceof $Cursor)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.Cursor: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Cursor
  if(d.incarnation!=null){
  if(typeof d.incarnation!=="string"||d.incarnation.length){
  m.incarnation=String(d.incarnation)
  }
  }
  if(d.sequence!=null){
  if(typeof d.sequence==="object"?d.sequence.low||d.sequence.high:Number(d.sequence)!==0){
  if(util.Long)
  m.sequence=util.Long.fromValue(d.sequence,true)
  else if(typeof d.sequence==="string")
  m.sequence=parseInt(d.sequence,10)
  else if(typeof d.sequence==="number")
  m.sequence=d.sequence
  else if(typeof d.sequence==="object")
  m.sequence=new util.LongBits(d.sequence.low>>>0,d.sequence.high>>>0).toNumber(true)
  }
  }
  return m
};
$Cursor.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.incarnation=""
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.sequence=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.sequence=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  }
  if(m.incarnation!=null&&Object.hasOwnProperty.call(m,"incarnation")){
  d.incarnation=m.incarnation
  }
  if(m.sequence!=null&&Object.hasOwnProperty.call(m,"sequence")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.sequence=typeof m.sequence==="number"?BigInt(m.sequence):util.Long.fromBits(m.sequence.low>>>0,m.sequence.high>>>0,true).toBigInt()
  else if(typeof m.sequence==="number")
  d.sequence=o.longs===String?String(m.sequence):m.sequence
  else
  d.sequence=o.longs===String?util.Long.prototype.toString.call(m.sequence):o.longs===Number?new util.LongBits(m.sequence.low>>>0,m.sequence.high>>>0).toNumber(true):m.sequence
  }
  return d
};

function $WatchRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$WatchRequest.prototype.policies = null;
$WatchRequest.prototype.violations = null;
$WatchRequest.prototype.observations = null;
$WatchRequest.prototype.summarySalt = "";
$WatchRequest.prototype.pagesFirst = false;
$WatchRequest.prototype.credit = 0;
$WatchRequest.prototype.spreadMs = 0;
$WatchRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.policies!=null&&Object.hasOwnProperty.call(m,"policies"))
  $Cursor.encode(m.policies,w.uint32(10).fork(),q+1).ldelim()
  if(m.violations!=null&&Object.hasOwnProperty.call(m,"violations"))
  $Cursor.encode(m.violations,w.uint32(18).fork(),q+1).ldelim()
  if(m.observations!=null&&Object.hasOwnProperty.call(m,"observations"))
  $Cursor.encode(m.observations,w.uint32(26).fork(),q+1).ldelim()
  if(m.summarySalt!=null&&Object.hasOwnProperty.call(m,"summarySalt")&&m.summarySalt!=="")
  w.uint32(34).string(m.summarySalt)
  if(m.pagesFirst!=null&&Object.hasOwnProperty.call(m,"pagesFirst")&&m.pagesFirst!==false)
  w.uint32(40).bool(m.pagesFirst)
  if(m.credit!=null&&Object.hasOwnProperty.call(m,"credit")&&m.credit!==0)
  w.uint32(56).uint32(m.credit)
  if(m.spreadMs!=null&&Object.hasOwnProperty.call(m,"spreadMs")&&m.spreadMs!==0)
  w.uint32(64).uint32(m.spreadMs)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$WatchRequest.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $WatchRequest
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.policies=$Cursor.decode(r,r.size(),undefined,q+1,m.policies)
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.violations=$Cursor.decode(r,r.size(),undefined,q+1,m.violations)
  continue
  }
  case 3:{
  if(u!==2)
  break
  m.observations=$Cursor.decode(r,r.size(),undefined,q+1,m.observations)
  continue
  }
  case 4:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.summarySalt=v
  else
  delete m.summarySalt
  continue
  }
  case 5:{
  if(u!==0)
  break
  if(v=r.bool())
  m.pagesFirst=v
  else
  delete m.pagesFirst
  continue
  }
  case 7:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.credit=v
  else
  delete m.credit
  continue
  }
  case 8:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.spreadMs=v
  else
  delete m.spreadMs
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$WatchRequest.fromObject = function (d,q){
  if(d instanceof $WatchRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.WatchRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $WatchRequest
  if(d.policies!=null){
  if(!util.isObject(d.policies))
  throw TypeError(".runtimeenforcer.agent.v1.WatchRequest.policies: object expected")
  m.policies=$Cursor.fromObject(d.policies,q+1)
  }
  if(d.violations!=null){
  if(!util.isObject(d.violations))
  throw TypeError(".runtimeenforcer.agent.v1.WatchRequest.violations: object expected")
  m.violations=$Cursor.fromObject(d.violations,q+1)
  }
  if(d.observations!=null){
  if(!util.isObject(d.observations))
  throw TypeError(".runtimeenforcer.agent.v1.WatchRequest.observations: object expected")
  m.observations=$Cursor.fromObject(d.observations,q+1)
  }
  if(d.summarySalt!=null){
  if(typeof d.summarySalt!=="string"||d.summarySalt.length){
  m.summarySalt=String(d.summarySalt)
  }
  }
  if(d.pagesFirst!=null){
  if(d.pagesFirst){
  m.pagesFirst=Boolean(d.pagesFirst)
  }
  }
  if(d.credit!=null){
  if(Number(d.credit)!==0){
  m.credit=d.credit>>>0
  }
  }
  if(d.spreadMs!=null){
  if(Number(d.spreadMs)!==0){
  m.spreadMs=d.spreadMs>>>0
  }
  }
  return m
};
$WatchRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.policies=null
  d.violations=null
  d.observations=null
  d.summarySalt=""
  d.pagesFirst=false
  d.credit=0
  d.spreadMs=0
  }
  if(m.policies!=null&&Object.hasOwnProperty.call(m,"policies")){
  d.policies=$Cursor.toObject(m.policies,o,q+1)
  }
  if(m.violations!=null&&Object.hasOwnProperty.call(m,"violations")){
  d.violations=$Cursor.toObject(m.violations,o,q+1)
  }
  if(m.observations!=null&&Object.hasOwnProperty.call(m,"observations")){
  d.observations=$Cursor.toObject(m.observations,o,q+1)
  }
  if(m.summarySalt!=null&&Object.hasOwnProperty.call(m,"summarySalt")){
  d.summarySalt=m.summarySalt
  }
  if(m.pagesFirst!=null&&Object.hasOwnProperty.call(m,"pagesFirst")){
  d.pagesFirst=m.pagesFirst
  }
  if(m.credit!=null&&Object.hasOwnProperty.call(m,"credit")){
  d.credit=m.credit
  }
  if(m.spreadMs!=null&&Object.hasOwnProperty.call(m,"spreadMs")){
  d.spreadMs=m.spreadMs
  }
  return d
};

function $Report(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Report.prototype.node = null;
$Report.prototype.policies = null;
$Report.prototype.violations = null;
$Report.prototype.observations = null;
$Report.prototype.summary = null;
$Report.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.node!=null&&Object.hasOwnProperty.call(m,"node"))
  $NodeState.encode(m.node,w.uint32(10).fork(),q+1).ldelim()
  if(m.policies!=null&&Object.hasOwnProperty.call(m,"policies"))
  $PolicyPage.encode(m.policies,w.uint32(18).fork(),q+1).ldelim()
  if(m.violations!=null&&Object.hasOwnProperty.call(m,"violations"))
  $ViolationPage.encode(m.violations,w.uint32(26).fork(),q+1).ldelim()
  if(m.observations!=null&&Object.hasOwnProperty.call(m,"observations"))
  $ObservationPage.encode(m.observations,w.uint32(34).fork(),q+1).ldelim()
  if(m.summary!=null&&Object.hasOwnProperty.call(m,"summary"))
  $PolicySummary.encode(m.summary,w.uint32(42).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Report.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $Report
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.node=$NodeState.decode(r,r.size(),undefined,q+1,m.node)
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.policies=$PolicyPage.decode(r,r.size(),undefined,q+1,m.policies)
  continue
  }
  case 3:{
  if(u!==2)
  break
  m.violations=$ViolationPage.decode(r,r.size(),undefined,q+1,m.violations)
  continue
  }
  case 4:{
  if(u!==2)
  break
  m.observations=$ObservationPage.decode(r,r.size(),undefined,q+1,m.observations)
  continue
  }
  case 5:{
  if(u!==2)
  break
  m.summary=$PolicySummary.decode(r,r.size(),undefined,q+1,m.summary)
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$Report.fromObject = function (d,q){
  if(d instanceof $Report)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.Report: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Report
  if(d.node!=null){
  if(!util.isObject(d.node))
  throw TypeError(".runtimeenforcer.agent.v1.Report.node: object expected")
  m.node=$NodeState.fromObject(d.node,q+1)
  }
  if(d.policies!=null){
  if(!util.isObject(d.policies))
  throw TypeError(".runtimeenforcer.agent.v1.Report.policies: object expected")
  m.policies=$PolicyPage.fromObject(d.policies,q+1)
  }
  if(d.violations!=null){
  if(!util.isObject(d.violations))
  throw TypeError(".runtimeenforcer.agent.v1.Report.violations: object expected")
  m.violations=$ViolationPage.fromObject(d.violations,q+1)
  }
  if(d.observations!=null){
  if(!util.isObject(d.observations))
  throw TypeError(".runtimeenforcer.agent.v1.Report.observations: object expected")
  m.observations=$ObservationPage.fromObject(d.observations,q+1)
  }
  if(d.summary!=null){
  if(!util.isObject(d.summary))
  throw TypeError(".runtimeenforcer.agent.v1.Report.summary: object expected")
  m.summary=$PolicySummary.fromObject(d.summary,q+1)
  }
  return m
};
$Report.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.node=null
  d.policies=null
  d.violations=null
  d.observations=null
  d.summary=null
  }
  if(m.node!=null&&Object.hasOwnProperty.call(m,"node")){
  d.node=$NodeState.toObject(m.node,o,q+1)
  }
  if(m.policies!=null&&Object.hasOwnProperty.call(m,"policies")){
  d.policies=$PolicyPage.toObject(m.policies,o,q+1)
  }
  if(m.violations!=null&&Object.hasOwnProperty.call(m,"violations")){
  d.violations=$ViolationPage.toObject(m.violations,o,q+1)
  }
  if(m.observations!=null&&Object.hasOwnProperty.call(m,"observations")){
  d.observations=$ObservationPage.toObject(m.observations,o,q+1)
  }
  if(m.summary!=null&&Object.hasOwnProperty.call(m,"summary")){
  d.summary=$PolicySummary.toObject(m.summary,o,q+1)
  }
  return d
};

function $NodeState(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$NodeState.prototype.nodeName = "";
$NodeState.prototype.agentVersion = "";
$NodeState.prototype.startedAt = null;
$NodeState.prototype.attachment = "";
$NodeState.prototype.kernel = "";
$NodeState.prototype.attached = false;
$NodeState.prototype.degraded = "";
$NodeState.prototype.override = "";
$NodeState.prototype.runtimeConnected = false;
$NodeState.prototype.policiesLoaded = false;
$NodeState.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.nodeName!=null&&Object.hasOwnProperty.call(m,"nodeName")&&m.nodeName!=="")
  w.uint32(10).string(m.nodeName)
  if(m.agentVersion!=null&&Object.hasOwnProperty.call(m,"agentVersion")&&m.agentVersion!=="")
  w.uint32(18).string(m.agentVersion)
  if(m.startedAt!=null&&Object.hasOwnProperty.call(m,"startedAt"))
  $Timestamp.encode(m.startedAt,w.uint32(26).fork(),q+1).ldelim()
  if(m.attachment!=null&&Object.hasOwnProperty.call(m,"attachment")&&m.attachment!=="")
  w.uint32(34).string(m.attachment)
  if(m.kernel!=null&&Object.hasOwnProperty.call(m,"kernel")&&m.kernel!=="")
  w.uint32(42).string(m.kernel)
  if(m.attached!=null&&Object.hasOwnProperty.call(m,"attached")&&m.attached!==false)
  w.uint32(48).bool(m.attached)
  if(m.degraded!=null&&Object.hasOwnProperty.call(m,"degraded")&&m.degraded!=="")
  w.uint32(58).string(m.degraded)
  if(m.override!=null&&Object.hasOwnProperty.call(m,"override")&&m.override!=="")
  w.uint32(66).string(m.override)
  if(m.runtimeConnected!=null&&Object.hasOwnProperty.call(m,"runtimeConnected")&&m.runtimeConnected!==false)
  w.uint32(72).bool(m.runtimeConnected)
  if(m.policiesLoaded!=null&&Object.hasOwnProperty.call(m,"policiesLoaded")&&m.policiesLoaded!==false)
  w.uint32(80).bool(m.policiesLoaded)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$NodeState.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $NodeState
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.nodeName=v
  else
  delete m.nodeName
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.agentVersion=v
  else
  delete m.agentVersion
  continue
  }
  case 3:{
  if(u!==2)
  break
  m.startedAt=$Timestamp.decode(r,r.size(),undefined,q+1,m.startedAt)
  continue
  }
  case 4:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.attachment=v
  else
  delete m.attachment
  continue
  }
  case 5:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.kernel=v
  else
  delete m.kernel
  continue
  }
  case 6:{
  if(u!==0)
  break
  if(v=r.bool())
  m.attached=v
  else
  delete m.attached
  continue
  }
  case 7:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.degraded=v
  else
  delete m.degraded
  continue
  }
  case 8:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.override=v
  else
  delete m.override
  continue
  }
  case 9:{
  if(u!==0)
  break
  if(v=r.bool())
  m.runtimeConnected=v
  else
  delete m.runtimeConnected
  continue
  }
  case 10:{
  if(u!==0)
  break
  if(v=r.bool())
  m.policiesLoaded=v
  else
  delete m.policiesLoaded
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$NodeState.fromObject = function (d,q){
  if(d instanceof $NodeState)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.NodeState: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $NodeState
  if(d.nodeName!=null){
  if(typeof d.nodeName!=="string"||d.nodeName.length){
  m.nodeName=String(d.nodeName)
  }
  }
  if(d.agentVersion!=null){
  if(typeof d.agentVersion!=="string"||d.agentVersion.length){
  m.agentVersion=String(d.agentVersion)
  }
  }
  if(d.startedAt!=null){
  if(!util.isObject(d.startedAt))
  throw TypeError(".runtimeenforcer.agent.v1.NodeState.startedAt: object expected")
  m.startedAt=$Timestamp.fromObject(d.startedAt,q+1)
  }
  if(d.attachment!=null){
  if(typeof d.attachment!=="string"||d.attachment.length){
  m.attachment=String(d.attachment)
  }
  }
  if(d.kernel!=null){
  if(typeof d.kernel!=="string"||d.kernel.length){
  m.kernel=String(d.kernel)
  }
  }
  if(d.attached!=null){
  if(d.attached){
  m.attached=Boolean(d.attached)
  }
  }
  if(d.degraded!=null){
  if(typeof d.degraded!=="string"||d.degraded.length){
  m.degraded=String(d.degraded)
  }
  }
  if(d.override!=null){
  if(typeof d.override!=="string"||d.override.length){
  m.override=String(d.override)
  }
  }
  if(d.runtimeConnected!=null){
  if(d.runtimeConnected){
  m.runtimeConnected=Boolean(d.runtimeConnected)
  }
  }
  if(d.policiesLoaded!=null){
  if(d.policiesLoaded){
  m.policiesLoaded=Boolean(d.policiesLoaded)
  }
  }
  return m
};
$NodeState.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.nodeName=""
  d.agentVersion=""
  d.startedAt=null
  d.attachment=""
  d.kernel=""
  d.attached=false
  d.degraded=""
  d.override=""
  d.runtimeConnected=false
  d.policiesLoaded=false
  }
  if(m.nodeName!=null&&Object.hasOwnProperty.call(m,"nodeName")){
  d.nodeName=m.nodeName
  }
  if(m.agentVersion!=null&&Object.hasOwnProperty.call(m,"agentVersion")){
  d.agentVersion=m.agentVersion
  }
  if(m.startedAt!=null&&Object.hasOwnProperty.call(m,"startedAt")){
  d.startedAt=$Timestamp.toObject(m.startedAt,o,q+1)
  }
  if(m.attachment!=null&&Object.hasOwnProperty.call(m,"attachment")){
  d.attachment=m.attachment
  }
  if(m.kernel!=null&&Object.hasOwnProperty.call(m,"kernel")){
  d.kernel=m.kernel
  }
  if(m.attached!=null&&Object.hasOwnProperty.call(m,"attached")){
  d.attached=m.attached
  }
  if(m.degraded!=null&&Object.hasOwnProperty.call(m,"degraded")){
  d.degraded=m.degraded
  }
  if(m.override!=null&&Object.hasOwnProperty.call(m,"override")){
  d.override=m.override
  }
  if(m.runtimeConnected!=null&&Object.hasOwnProperty.call(m,"runtimeConnected")){
  d.runtimeConnected=m.runtimeConnected
  }
  if(m.policiesLoaded!=null&&Object.hasOwnProperty.call(m,"policiesLoaded")){
  d.policiesLoaded=m.policiesLoaded
  }
  return d
};

function $PolicyPage(p){
  this.policies={}
  this.removed=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$PolicyPage.prototype.cursor = null;
$PolicyPage.prototype.resync = false;
$PolicyPage.prototype.policies = util.emptyObject;
$PolicyPage.prototype.removed = util.emptyArray;
$PolicyPage.prototype.more = false;
$PolicyPage.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor"))
  $Cursor.encode(m.cursor,w.uint32(10).fork(),q+1).ldelim()
  if(m.resync!=null&&Object.hasOwnProperty.call(m,"resync")&&m.resync!==false)
  w.uint32(16).bool(m.resync)
  if(m.policies!=null&&Object.hasOwnProperty.call(m,"policies")){
  for(var ks=Object.keys(m.policies),i=0;i<ks.length;++i){
  w.uint32(26).fork().uint32(10).string(ks[i])
  $PolicyStatus.encode(m.policies[ks[i]],w.uint32(18).fork(),q+1).ldelim().ldelim()
  }
  }
  if(m.removed!=null&&m.removed.length){
  for(var i=0;i<m.removed.length;++i)
  w.uint32(34).string(m.removed[i])
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")&&m.more!==false)
  w.uint32(40).bool(m.more)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$PolicyPage.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,k,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $PolicyPage
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.cursor=$Cursor.decode(r,r.size(),undefined,q+1,m.cursor)
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.bool())
  m.resync=v
  else
  delete m.resync
  continue
  }
  case 3:{
  if(u!==2)
  break
  if(m.policies===util.emptyObject)
  m.policies={}
  var c2=r.size()+r.pos
  if(c2>r.len)
  throw RangeError("index out of range")
  r.len=c2
  k=""
  v=null
  while(r.pos<c2){
  var t2=r.tag()
  u=t2&7
  switch(t2>>>=3){
  case 1:
  if(u!==2)
  break
  k=r.stringVerify()
  continue
  case 2:
  if(u!==2)
  break
  v=$PolicyStatus.decode(r,r.size(),undefined,q+1,v)
  continue
  }
  r.skipType(u,q,t2)
  }
  if(r.pos!==c2)
  throw RangeError("index out of range")
  r.len=c
  if(k==="__proto__")
  util.makeProp(m.policies,k)
  m.policies[k]=v||new $PolicyStatus
  continue
  }
  case 4:
  {
  if(u!==2)
  break
  if(!(m.removed&&m.removed.length))
  m.removed=[]
  m.removed.push(r.stringVerify())
  continue
  }
  case 5:{
  if(u!==0)
  break
  if(v=r.bool())
  m.more=v
  else
  delete m.more
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$PolicyPage.fromObject = function (d,q){
  if(d instanceof $PolicyPage)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.PolicyPage: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $PolicyPage
  if(d.cursor!=null){
  if(!util.isObject(d.cursor))
  throw TypeError(".runtimeenforcer.agent.v1.PolicyPage.cursor: object expected")
  m.cursor=$Cursor.fromObject(d.cursor,q+1)
  }
  if(d.resync!=null){
  if(d.resync){
  m.resync=Boolean(d.resync)
  }
  }
  if(d.policies){
  if(!util.isObject(d.policies))
  throw TypeError(".runtimeenforcer.agent.v1.PolicyPage.policies: object expected")
  m.policies={}
  for(var ks=Object.keys(d.policies),i=0;i<ks.length;++i){
  if(ks[i]==="__proto__")
  util.makeProp(m.policies,ks[i])
  if(!util.isObject(d.policies[ks[i]]))
  throw TypeError(".runtimeenforcer.agent.v1.PolicyPage.policies: object expected")
  m.policies[ks[i]]=$PolicyStatus.fromObject(d.policies[ks[i]],q+1)
  }
  }
  if(d.removed){
  if(!Array.isArray(d.removed))
  throw TypeError(".runtimeenforcer.agent.v1.PolicyPage.removed: array expected")
  m.removed=Array(d.removed.length)
  for(var i=0;i<d.removed.length;++i){
  m.removed[i]=String(d.removed[i])
  }
  }
  if(d.more!=null){
  if(d.more){
  m.more=Boolean(d.more)
  }
  }
  return m
};
$PolicyPage.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.removed=[]
  }
  if(o.objects||o.defaults){
  d.policies={}
  }
  if(o.defaults){
  d.cursor=null
  d.resync=false
  d.more=false
  }
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor")){
  d.cursor=$Cursor.toObject(m.cursor,o,q+1)
  }
  if(m.resync!=null&&Object.hasOwnProperty.call(m,"resync")){
  d.resync=m.resync
  }
  var ks2
  if(m.policies&&(ks2=Object.keys(m.policies)).length){
  d.policies={}
  for(var j=0;j<ks2.length;++j){
  if(ks2[j]==="__proto__")
  util.makeProp(d.policies,ks2[j])
  d.policies[ks2[j]]=$PolicyStatus.toObject(m.policies[ks2[j]],o,q+1)
  }
  }
  if(m.removed&&m.removed.length){
  d.removed=Array(m.removed.length)
  for(var j=0;j<m.removed.length;++j){
  d.removed[j]=m.removed[j]
  }
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")){
  d.more=m.more
  }
  return d
};

function $PolicySummary(p){
  this.exceptions={}
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$PolicySummary.prototype.cursor = null;
$PolicySummary.prototype.version = util.newBuffer([]);
$PolicySummary.prototype.exceptions = util.emptyObject;
$PolicySummary.prototype.byRevision = false;
$PolicySummary.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor"))
  $Cursor.encode(m.cursor,w.uint32(10).fork(),q+1).ldelim()
  if(m.version!=null&&Object.hasOwnProperty.call(m,"version")&&m.version.length)
  w.uint32(18).bytes(m.version)
  if(m.exceptions!=null&&Object.hasOwnProperty.call(m,"exceptions")){
  for(var ks=Object.keys(m.exceptions),i=0;i<ks.length;++i){
  w.uint32(26).fork().uint32(10).string(ks[i])
  $PolicyStatus.encode(m.exceptions[ks[i]],w.uint32(18).fork(),q+1).ldelim().ldelim()
  }
  }
  if(m.byRevision!=null&&Object.hasOwnProperty.call(m,"byRevision")&&m.byRevision!==false)
  w.uint32(32).bool(m.byRevision)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$PolicySummary.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,k,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $PolicySummary
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.cursor=$Cursor.decode(r,r.size(),undefined,q+1,m.cursor)
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.bytes()).length)
  m.version=v
  else
  delete m.version
  continue
  }
  case 3:{
  if(u!==2)
  break
  if(m.exceptions===util.emptyObject)
  m.exceptions={}
  var c2=r.size()+r.pos
  if(c2>r.len)
  throw RangeError("index out of range")
  r.len=c2
  k=""
  v=null
  while(r.pos<c2){
  var t2=r.tag()
  u=t2&7
  switch(t2>>>=3){
  case 1:
  if(u!==2)
  break
  k=r.stringVerify()
  continue
  case 2:
  if(u!==2)
  break
  v=$PolicyStatus.decode(r,r.size(),undefined,q+1,v)
  continue
  }
  r.skipType(u,q,t2)
  }
  if(r.pos!==c2)
  throw RangeError("index out of range")
  r.len=c
  if(k==="__proto__")
  util.makeProp(m.exceptions,k)
  m.exceptions[k]=v||new $PolicyStatus
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(v=r.bool())
  m.byRevision=v
  else
  delete m.byRevision
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$PolicySummary.fromObject = function (d,q){
  if(d instanceof $PolicySummary)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.PolicySummary: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $PolicySummary
  if(d.cursor!=null){
  if(!util.isObject(d.cursor))
  throw TypeError(".runtimeenforcer.agent.v1.PolicySummary.cursor: object expected")
  m.cursor=$Cursor.fromObject(d.cursor,q+1)
  }
  if(d.version!=null){
  if(d.version.length){
  if(typeof d.version==="string")
  util.base64.decode(d.version,m.version=util.newBuffer(util.base64.length(d.version)),0)
  else if(d.version.length>=0)
  m.version=d.version
  }
  }
  if(d.exceptions){
  if(!util.isObject(d.exceptions))
  throw TypeError(".runtimeenforcer.agent.v1.PolicySummary.exceptions: object expected")
  m.exceptions={}
  for(var ks=Object.keys(d.exceptions),i=0;i<ks.length;++i){
  if(ks[i]==="__proto__")
  util.makeProp(m.exceptions,ks[i])
  if(!util.isObject(d.exceptions[ks[i]]))
  throw TypeError(".runtimeenforcer.agent.v1.PolicySummary.exceptions: object expected")
  m.exceptions[ks[i]]=$PolicyStatus.fromObject(d.exceptions[ks[i]],q+1)
  }
  }
  if(d.byRevision!=null){
  if(d.byRevision){
  m.byRevision=Boolean(d.byRevision)
  }
  }
  return m
};
$PolicySummary.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.objects||o.defaults){
  d.exceptions={}
  }
  if(o.defaults){
  d.cursor=null
  if(o.bytes===String)d.version=""
  else{
  d.version=[]
  if(o.bytes!==Array)d.version=util.newBuffer(d.version)
  }
  d.byRevision=false
  }
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor")){
  d.cursor=$Cursor.toObject(m.cursor,o,q+1)
  }
  if(m.version!=null&&Object.hasOwnProperty.call(m,"version")){
  d.version=o.bytes===String?util.base64.encode(m.version,0,m.version.length):o.bytes===Array?Array.prototype.slice.call(m.version):m.version
  }
  var ks2
  if(m.exceptions&&(ks2=Object.keys(m.exceptions)).length){
  d.exceptions={}
  for(var j=0;j<ks2.length;++j){
  if(ks2[j]==="__proto__")
  util.makeProp(d.exceptions,ks2[j])
  d.exceptions[ks2[j]]=$PolicyStatus.toObject(m.exceptions[ks2[j]],o,q+1)
  }
  }
  if(m.byRevision!=null&&Object.hasOwnProperty.call(m,"byRevision")){
  d.byRevision=m.byRevision
  }
  return d
};

function $PolicyStatus(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$PolicyStatus.prototype.state = 0;
$PolicyStatus.prototype.mode = 0;
$PolicyStatus.prototype.message = "";
$PolicyStatus.prototype.digest = util.newBuffer([]);
$PolicyStatus.prototype.paths = 0;
$PolicyStatus.prototype.revision = "";
$PolicyStatus.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.state!=null&&Object.hasOwnProperty.call(m,"state")&&m.state!==0)
  w.uint32(8).int32(m.state)
  if(m.mode!=null&&Object.hasOwnProperty.call(m,"mode")&&m.mode!==0)
  w.uint32(16).int32(m.mode)
  if(m.message!=null&&Object.hasOwnProperty.call(m,"message")&&m.message!=="")
  w.uint32(26).string(m.message)
  if(m.digest!=null&&Object.hasOwnProperty.call(m,"digest")&&m.digest.length)
  w.uint32(34).bytes(m.digest)
  if(m.paths!=null&&Object.hasOwnProperty.call(m,"paths")&&m.paths!==0)
  w.uint32(40).uint32(m.paths)
  if(m.revision!=null&&Object.hasOwnProperty.call(m,"revision")&&m.revision!=="")
  w.uint32(50).string(m.revision)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$PolicyStatus.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $PolicyStatus
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(v=r.int32())
  m.state=v
  else
  delete m.state
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.int32())
  m.mode=v
  else
  delete m.mode
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.message=v
  else
  delete m.message
  continue
  }
  case 4:{
  if(u!==2)
  break
  if((v=r.bytes()).length)
  m.digest=v
  else
  delete m.digest
  continue
  }
  case 5:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.paths=v
  else
  delete m.paths
  continue
  }
  case 6:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.revision=v
  else
  delete m.revision
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$PolicyStatus.fromObject = function (d,q){
  if(d instanceof $PolicyStatus)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.PolicyStatus: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $PolicyStatus
  if(d.state!==0&&(typeof d.state!=="string"||({ values: {"POLICY_STATE_UNSPECIFIED":0,"POLICY_STATE_READY":1,"POLICY_STATE_ERROR":2,"POLICY_STATE_RETAINED":3} }).values[d.state]!==0)){
  switch(d.state){
  case"POLICY_STATE_UNSPECIFIED":
  case 0:
  m.state=0
  break
  case"POLICY_STATE_READY":
  case 1:
  m.state=1
  break
  case"POLICY_STATE_ERROR":
  case 2:
  m.state=2
  break
  case"POLICY_STATE_RETAINED":
  case 3:
  m.state=3
  break
  default:
  if(typeof d.state==="number"&&(d.state|0)===d.state)
  m.state=d.state
  }
  }
  if(d.mode!==0&&(typeof d.mode!=="string"||({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[d.mode]!==0)){
  switch(d.mode){
  case"POLICY_MODE_UNSPECIFIED":
  case 0:
  m.mode=0
  break
  case"POLICY_MODE_MONITOR":
  case 1:
  m.mode=1
  break
  case"POLICY_MODE_PROTECT":
  case 2:
  m.mode=2
  break
  default:
  if(typeof d.mode==="number"&&(d.mode|0)===d.mode)
  m.mode=d.mode
  }
  }
  if(d.message!=null){
  if(typeof d.message!=="string"||d.message.length){
  m.message=String(d.message)
  }
  }
  if(d.digest!=null){
  if(d.digest.length){
  if(typeof d.digest==="string")
  util.base64.decode(d.digest,m.digest=util.newBuffer(util.base64.length(d.digest)),0)
  else if(d.digest.length>=0)
  m.digest=d.digest
  }
  }
  if(d.paths!=null){
  if(Number(d.paths)!==0){
  m.paths=d.paths>>>0
  }
  }
  if(d.revision!=null){
  if(typeof d.revision!=="string"||d.revision.length){
  m.revision=String(d.revision)
  }
  }
  return m
};
$PolicyStatus.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.state=o.enums===String?"POLICY_STATE_UNSPECIFIED":0
  d.mode=o.enums===String?"POLICY_MODE_UNSPECIFIED":0
  d.message=""
  if(o.bytes===String)d.digest=""
  else{
  d.digest=[]
  if(o.bytes!==Array)d.digest=util.newBuffer(d.digest)
  }
  d.paths=0
  d.revision=""
  }
  if(m.state!=null&&Object.hasOwnProperty.call(m,"state")){
  d.state=o.enums===String?(({ values: {"POLICY_STATE_UNSPECIFIED":0,"POLICY_STATE_READY":1,"POLICY_STATE_ERROR":2,"POLICY_STATE_RETAINED":3} }).values[m.state]===undefined?m.state:({ values: {"POLICY_STATE_UNSPECIFIED":0,"POLICY_STATE_READY":1,"POLICY_STATE_ERROR":2,"POLICY_STATE_RETAINED":3} }).values[m.state]):m.state
  }
  if(m.mode!=null&&Object.hasOwnProperty.call(m,"mode")){
  d.mode=o.enums===String?(({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[m.mode]===undefined?m.mode:({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[m.mode]):m.mode
  }
  if(m.message!=null&&Object.hasOwnProperty.call(m,"message")){
  d.message=m.message
  }
  if(m.digest!=null&&Object.hasOwnProperty.call(m,"digest")){
  d.digest=o.bytes===String?util.base64.encode(m.digest,0,m.digest.length):o.bytes===Array?Array.prototype.slice.call(m.digest):m.digest
  }
  if(m.paths!=null&&Object.hasOwnProperty.call(m,"paths")){
  d.paths=m.paths
  }
  if(m.revision!=null&&Object.hasOwnProperty.call(m,"revision")){
  d.revision=m.revision
  }
  return d
};

function $ViolationPage(p){
  this.entries=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ViolationPage.prototype.cursor = null;
$ViolationPage.prototype.resync = false;
$ViolationPage.prototype.entries = util.emptyArray;
$ViolationPage.prototype.more = false;
$ViolationPage.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor"))
  $Cursor.encode(m.cursor,w.uint32(10).fork(),q+1).ldelim()
  if(m.resync!=null&&Object.hasOwnProperty.call(m,"resync")&&m.resync!==false)
  w.uint32(16).bool(m.resync)
  if(m.entries!=null&&m.entries.length){
  for(var i=0;i<m.entries.length;++i)
  $ViolationEntry.encode(m.entries[i],w.uint32(26).fork(),q+1).ldelim()
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")&&m.more!==false)
  w.uint32(32).bool(m.more)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ViolationPage.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ViolationPage
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.cursor=$Cursor.decode(r,r.size(),undefined,q+1,m.cursor)
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.bool())
  m.resync=v
  else
  delete m.resync
  continue
  }
  case 3:
  {
  if(u!==2)
  break
  if(!(m.entries&&m.entries.length))
  m.entries=[]
  m.entries.push($ViolationEntry.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(v=r.bool())
  m.more=v
  else
  delete m.more
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ViolationPage.fromObject = function (d,q){
  if(d instanceof $ViolationPage)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationPage: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ViolationPage
  if(d.cursor!=null){
  if(!util.isObject(d.cursor))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationPage.cursor: object expected")
  m.cursor=$Cursor.fromObject(d.cursor,q+1)
  }
  if(d.resync!=null){
  if(d.resync){
  m.resync=Boolean(d.resync)
  }
  }
  if(d.entries){
  if(!Array.isArray(d.entries))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationPage.entries: array expected")
  m.entries=Array(d.entries.length)
  for(var i=0;i<d.entries.length;++i){
  if(!util.isObject(d.entries[i]))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationPage.entries: object expected")
  m.entries[i]=$ViolationEntry.fromObject(d.entries[i],q+1)
  }
  }
  if(d.more!=null){
  if(d.more){
  m.more=Boolean(d.more)
  }
  }
  return m
};
$ViolationPage.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.entries=[]
  }
  if(o.defaults){
  d.cursor=null
  d.resync=false
  d.more=false
  }
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor")){
  d.cursor=$Cursor.toObject(m.cursor,o,q+1)
  }
  if(m.resync!=null&&Object.hasOwnProperty.call(m,"resync")){
  d.resync=m.resync
  }
  if(m.entries&&m.entries.length){
  d.entries=Array(m.entries.length)
  for(var j=0;j<m.entries.length;++j){
  d.entries[j]=$ViolationEntry.toObject(m.entries[j],o,q+1)
  }
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")){
  d.more=m.more
  }
  return d
};

function $ViolationEntry(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ViolationEntry.prototype.sequence = util.Long.fromNumber(0, true);
$ViolationEntry.prototype.violation = null;
$ViolationEntry.prototype.previousOccurrences = util.Long.fromNumber(0, true);
$ViolationEntry.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.sequence!=null&&Object.hasOwnProperty.call(m,"sequence")&&(typeof m.sequence==="object"?m.sequence.low||m.sequence.high:m.sequence!==0))
  w.uint32(8).uint64(m.sequence)
  if(m.violation!=null&&Object.hasOwnProperty.call(m,"violation"))
  $ViolationRecord.encode(m.violation,w.uint32(18).fork(),q+1).ldelim()
  if(m.previousOccurrences!=null&&Object.hasOwnProperty.call(m,"previousOccurrences")&&(typeof m.previousOccurrences==="object"?m.previousOccurrences.low||m.previousOccurrences.high:m.previousOccurrences!==0))
  w.uint32(24).uint64(m.previousOccurrences)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ViolationEntry.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ViolationEntry
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.sequence=v
  else
  delete m.sequence
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.violation=$ViolationRecord.decode(r,r.size(),undefined,q+1,m.violation)
  continue
  }
  case 3:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.previousOccurrences=v
  else
  delete m.previousOccurrences
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ViolationEntry.fromObject = function (d,q){
  if(d instanceof $ViolationEntry)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationEntry: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ViolationEntry
  if(d.sequence!=null){
  if(typeof d.sequence==="object"?d.sequence.low||d.sequence.high:Number(d.sequence)!==0){
  if(util.Long)
  m.sequence=util.Long.fromValue(d.sequence,true)
  else if(typeof d.sequence==="string")
  m.sequence=parseInt(d.sequence,10)
  else if(typeof d.sequence==="number")
  m.sequence=d.sequence
  else if(typeof d.sequence==="object")
  m.sequence=new util.LongBits(d.sequence.low>>>0,d.sequence.high>>>0).toNumber(true)
  }
  }
  if(d.violation!=null){
  if(!util.isObject(d.violation))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationEntry.violation: object expected")
  m.violation=$ViolationRecord.fromObject(d.violation,q+1)
  }
  if(d.previousOccurrences!=null){
  if(typeof d.previousOccurrences==="object"?d.previousOccurrences.low||d.previousOccurrences.high:Number(d.previousOccurrences)!==0){
  if(util.Long)
  m.previousOccurrences=util.Long.fromValue(d.previousOccurrences,true)
  else if(typeof d.previousOccurrences==="string")
  m.previousOccurrences=parseInt(d.previousOccurrences,10)
  else if(typeof d.previousOccurrences==="number")
  m.previousOccurrences=d.previousOccurrences
  else if(typeof d.previousOccurrences==="object")
  m.previousOccurrences=new util.LongBits(d.previousOccurrences.low>>>0,d.previousOccurrences.high>>>0).toNumber(true)
  }
  }
  return m
};
$ViolationEntry.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.sequence=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.sequence=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.violation=null
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.previousOccurrences=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.previousOccurrences=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  }
  if(m.sequence!=null&&Object.hasOwnProperty.call(m,"sequence")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.sequence=typeof m.sequence==="number"?BigInt(m.sequence):util.Long.fromBits(m.sequence.low>>>0,m.sequence.high>>>0,true).toBigInt()
  else if(typeof m.sequence==="number")
  d.sequence=o.longs===String?String(m.sequence):m.sequence
  else
  d.sequence=o.longs===String?util.Long.prototype.toString.call(m.sequence):o.longs===Number?new util.LongBits(m.sequence.low>>>0,m.sequence.high>>>0).toNumber(true):m.sequence
  }
  if(m.violation!=null&&Object.hasOwnProperty.call(m,"violation")){
  d.violation=$ViolationRecord.toObject(m.violation,o,q+1)
  }
  if(m.previousOccurrences!=null&&Object.hasOwnProperty.call(m,"previousOccurrences")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.previousOccurrences=typeof m.previousOccurrences==="number"?BigInt(m.previousOccurrences):util.Long.fromBits(m.previousOccurrences.low>>>0,m.previousOccurrences.high>>>0,true).toBigInt()
  else if(typeof m.previousOccurrences==="number")
  d.previousOccurrences=o.longs===String?String(m.previousOccurrences):m.previousOccurrences
  else
  d.previousOccurrences=o.longs===String?util.Long.prototype.toString.call(m.previousOccurrences):o.longs===Number?new util.LongBits(m.previousOccurrences.low>>>0,m.previousOccurrences.high>>>0).toNumber(true):m.previousOccurrences
  }
  return d
};

function $ViolationRecord(p){
  this["arguments"]=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ViolationRecord.prototype.timestamp = null;
$ViolationRecord.prototype.podName = "";
$ViolationRecord.prototype.containerName = "";
$ViolationRecord.prototype.executablePath = "";
$ViolationRecord.prototype.nodeName = "";
$ViolationRecord.prototype.action = "";
$ViolationRecord.prototype.policyName = "";
$ViolationRecord.prototype.workloadName = "";
$ViolationRecord.prototype.workloadKind = "";
$ViolationRecord.prototype.occurrences = util.Long.fromNumber(0, true);
$ViolationRecord.prototype.firstObserved = null;
$ViolationRecord.prototype.reason = null;
$ViolationRecord.prototype.origin = null;
$ViolationRecord.prototype.pid = 0;
$ViolationRecord.prototype.uid = null;
$ViolationRecord.prototype.parentName = "";
$ViolationRecord.prototype.containerId = "";
$ViolationRecord.prototype.image = "";
$ViolationRecord.prototype.overflow = false;
$ViolationRecord.prototype.foreignRoot = null;
$ViolationRecord.prototype.fileState = null;
$ViolationRecord.prototype.loadedAs = null;
$ViolationRecord.prototype.readOnlyVolume = null;
$ViolationRecord.prototype.caller = null;
$ViolationRecord.prototype.callerChanged = null;
$ViolationRecord.prototype.arguments = util.emptyArray;
$ViolationRecord.prototype.argumentsTruncated = null;
$ViolationRecord.prototype.initFile = null;
$ViolationRecord.prototype.sharedMapping = null;
$ViolationRecord.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.timestamp!=null&&Object.hasOwnProperty.call(m,"timestamp"))
  $Timestamp.encode(m.timestamp,w.uint32(10).fork(),q+1).ldelim()
  if(m.podName!=null&&Object.hasOwnProperty.call(m,"podName")&&m.podName!=="")
  w.uint32(18).string(m.podName)
  if(m.containerName!=null&&Object.hasOwnProperty.call(m,"containerName")&&m.containerName!=="")
  w.uint32(26).string(m.containerName)
  if(m.executablePath!=null&&Object.hasOwnProperty.call(m,"executablePath")&&m.executablePath!=="")
  w.uint32(34).string(m.executablePath)
  if(m.nodeName!=null&&Object.hasOwnProperty.call(m,"nodeName")&&m.nodeName!=="")
  w.uint32(42).string(m.nodeName)
  if(m.action!=null&&Object.hasOwnProperty.call(m,"action")&&m.action!=="")
  w.uint32(50).string(m.action)
  if(m.policyName!=null&&Object.hasOwnProperty.call(m,"policyName")&&m.policyName!=="")
  w.uint32(58).string(m.policyName)
  if(m.workloadName!=null&&Object.hasOwnProperty.call(m,"workloadName")&&m.workloadName!=="")
  w.uint32(66).string(m.workloadName)
  if(m.workloadKind!=null&&Object.hasOwnProperty.call(m,"workloadKind")&&m.workloadKind!=="")
  w.uint32(74).string(m.workloadKind)
  if(m.occurrences!=null&&Object.hasOwnProperty.call(m,"occurrences")&&(typeof m.occurrences==="object"?m.occurrences.low||m.occurrences.high:m.occurrences!==0))
  w.uint32(80).uint64(m.occurrences)
  if(m.firstObserved!=null&&Object.hasOwnProperty.call(m,"firstObserved"))
  $Timestamp.encode(m.firstObserved,w.uint32(90).fork(),q+1).ldelim()
  if(m.reason!=null&&Object.hasOwnProperty.call(m,"reason"))
  w.uint32(98).string(m.reason)
  if(m.origin!=null&&Object.hasOwnProperty.call(m,"origin"))
  w.uint32(106).string(m.origin)
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")&&m.pid!==0)
  w.uint32(112).uint32(m.pid)
  if(m.uid!=null&&Object.hasOwnProperty.call(m,"uid"))
  w.uint32(120).uint32(m.uid)
  if(m.parentName!=null&&Object.hasOwnProperty.call(m,"parentName")&&m.parentName!=="")
  w.uint32(130).string(m.parentName)
  if(m.containerId!=null&&Object.hasOwnProperty.call(m,"containerId")&&m.containerId!=="")
  w.uint32(138).string(m.containerId)
  if(m.image!=null&&Object.hasOwnProperty.call(m,"image")&&m.image!=="")
  w.uint32(146).string(m.image)
  if(m.overflow!=null&&Object.hasOwnProperty.call(m,"overflow")&&m.overflow!==false)
  w.uint32(152).bool(m.overflow)
  if(m.foreignRoot!=null&&Object.hasOwnProperty.call(m,"foreignRoot"))
  w.uint32(160).bool(m.foreignRoot)
  if(m.fileState!=null&&Object.hasOwnProperty.call(m,"fileState"))
  w.uint32(170).string(m.fileState)
  if(m.loadedAs!=null&&Object.hasOwnProperty.call(m,"loadedAs"))
  w.uint32(178).string(m.loadedAs)
  if(m.readOnlyVolume!=null&&Object.hasOwnProperty.call(m,"readOnlyVolume"))
  w.uint32(184).bool(m.readOnlyVolume)
  if(m.caller!=null&&Object.hasOwnProperty.call(m,"caller"))
  w.uint32(194).string(m.caller)
  if(m.callerChanged!=null&&Object.hasOwnProperty.call(m,"callerChanged"))
  w.uint32(200).bool(m.callerChanged)
  if(m["arguments"]!=null&&m["arguments"].length){
  for(var i=0;i<m["arguments"].length;++i)
  w.uint32(210).string(m["arguments"][i])
  }
  if(m.argumentsTruncated!=null&&Object.hasOwnProperty.call(m,"argumentsTruncated"))
  w.uint32(216).bool(m.argumentsTruncated)
  if(m.initFile!=null&&Object.hasOwnProperty.call(m,"initFile"))
  w.uint32(226).string(m.initFile)
  if(m.sharedMapping!=null&&Object.hasOwnProperty.call(m,"sharedMapping"))
  w.uint32(232).bool(m.sharedMapping)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ViolationRecord.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ViolationRecord
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.timestamp=$Timestamp.decode(r,r.size(),undefined,q+1,m.timestamp)
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.podName=v
  else
  delete m.podName
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.containerName=v
  else
  delete m.containerName
  continue
  }
  case 4:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.executablePath=v
  else
  delete m.executablePath
  continue
  }
  case 5:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.nodeName=v
  else
  delete m.nodeName
  continue
  }
  case 6:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.action=v
  else
  delete m.action
  continue
  }
  case 7:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.policyName=v
  else
  delete m.policyName
  continue
  }
  case 8:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.workloadName=v
  else
  delete m.workloadName
  continue
  }
  case 9:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.workloadKind=v
  else
  delete m.workloadKind
  continue
  }
  case 10:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.occurrences=v
  else
  delete m.occurrences
  continue
  }
  case 11:{
  if(u!==2)
  break
  m.firstObserved=$Timestamp.decode(r,r.size(),undefined,q+1,m.firstObserved)
  continue
  }
  case 12:{
  if(u!==2)
  break
  m.reason=r.stringVerify()
  m._reason="reason"
  continue
  }
  case 13:{
  if(u!==2)
  break
  m.origin=r.stringVerify()
  m._origin="origin"
  continue
  }
  case 14:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.pid=v
  else
  delete m.pid
  continue
  }
  case 15:{
  if(u!==0)
  break
  m.uid=r.uint32()
  m._uid="uid"
  continue
  }
  case 16:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.parentName=v
  else
  delete m.parentName
  continue
  }
  case 17:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.containerId=v
  else
  delete m.containerId
  continue
  }
  case 18:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.image=v
  else
  delete m.image
  continue
  }
  case 19:{
  if(u!==0)
  break
  if(v=r.bool())
  m.overflow=v
  else
  delete m.overflow
  continue
  }
  case 20:{
  if(u!==0)
  break
  m.foreignRoot=r.bool()
  m._foreignRoot="foreignRoot"
  continue
  }
  case 21:{
  if(u!==2)
  break
  m.fileState=r.stringVerify()
  m._fileState="fileState"
  continue
  }
  case 22:{
  if(u!==2)
  break
  m.loadedAs=r.stringVerify()
  m._loadedAs="loadedAs"
  continue
  }
  case 23:{
  if(u!==0)
  break
  m.readOnlyVolume=r.bool()
  m._readOnlyVolume="readOnlyVolume"
  continue
  }
  case 24:{
  if(u!==2)
  break
  m.caller=r.stringVerify()
  m._caller="caller"
  continue
  }
  case 25:{
  if(u!==0)
  break
  m.callerChanged=r.bool()
  m._callerChanged="callerChanged"
  continue
  }
  case 26:
  {
  if(u!==2)
  break
  if(!(m["arguments"]&&m["arguments"].length))
  m["arguments"]=[]
  m["arguments"].push(r.stringVerify())
  continue
  }
  case 27:{
  if(u!==0)
  break
  m.argumentsTruncated=r.bool()
  m._argumentsTruncated="argumentsTruncated"
  continue
  }
  case 28:{
  if(u!==2)
  break
  m.initFile=r.stringVerify()
  m._initFile="initFile"
  continue
  }
  case 29:{
  if(u!==0)
  break
  m.sharedMapping=r.bool()
  m._sharedMapping="sharedMapping"
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ViolationRecord.fromObject = function (d,q){
  if(d instanceof $ViolationRecord)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationRecord: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ViolationRecord
  if(d.timestamp!=null){
  if(!util.isObject(d.timestamp))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationRecord.timestamp: object expected")
  m.timestamp=$Timestamp.fromObject(d.timestamp,q+1)
  }
  if(d.podName!=null){
  if(typeof d.podName!=="string"||d.podName.length){
  m.podName=String(d.podName)
  }
  }
  if(d.containerName!=null){
  if(typeof d.containerName!=="string"||d.containerName.length){
  m.containerName=String(d.containerName)
  }
  }
  if(d.executablePath!=null){
  if(typeof d.executablePath!=="string"||d.executablePath.length){
  m.executablePath=String(d.executablePath)
  }
  }
  if(d.nodeName!=null){
  if(typeof d.nodeName!=="string"||d.nodeName.length){
  m.nodeName=String(d.nodeName)
  }
  }
  if(d.action!=null){
  if(typeof d.action!=="string"||d.action.length){
  m.action=String(d.action)
  }
  }
  if(d.policyName!=null){
  if(typeof d.policyName!=="string"||d.policyName.length){
  m.policyName=String(d.policyName)
  }
  }
  if(d.workloadName!=null){
  if(typeof d.workloadName!=="string"||d.workloadName.length){
  m.workloadName=String(d.workloadName)
  }
  }
  if(d.workloadKind!=null){
  if(typeof d.workloadKind!=="string"||d.workloadKind.length){
  m.workloadKind=String(d.workloadKind)
  }
  }
  if(d.occurrences!=null){
  if(typeof d.occurrences==="object"?d.occurrences.low||d.occurrences.high:Number(d.occurrences)!==0){
  if(util.Long)
  m.occurrences=util.Long.fromValue(d.occurrences,true)
  else if(typeof d.occurrences==="string")
  m.occurrences=parseInt(d.occurrences,10)
  else if(typeof d.occurrences==="number")
  m.occurrences=d.occurrences
  else if(typeof d.occurrences==="object")
  m.occurrences=new util.LongBits(d.occurrences.low>>>0,d.occurrences.high>>>0).toNumber(true)
  }
  }
  if(d.firstObserved!=null){
  if(!util.isObject(d.firstObserved))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationRecord.firstObserved: object expected")
  m.firstObserved=$Timestamp.fromObject(d.firstObserved,q+1)
  }
  if(d.reason!=null){
  m.reason=String(d.reason)
  }
  if(d.origin!=null){
  m.origin=String(d.origin)
  }
  if(d.pid!=null){
  if(Number(d.pid)!==0){
  m.pid=d.pid>>>0
  }
  }
  if(d.uid!=null){
  m.uid=d.uid>>>0
  }
  if(d.parentName!=null){
  if(typeof d.parentName!=="string"||d.parentName.length){
  m.parentName=String(d.parentName)
  }
  }
  if(d.containerId!=null){
  if(typeof d.containerId!=="string"||d.containerId.length){
  m.containerId=String(d.containerId)
  }
  }
  if(d.image!=null){
  if(typeof d.image!=="string"||d.image.length){
  m.image=String(d.image)
  }
  }
  if(d.overflow!=null){
  if(d.overflow){
  m.overflow=Boolean(d.overflow)
  }
  }
  if(d.foreignRoot!=null){
  m.foreignRoot=Boolean(d.foreignRoot)
  }
  if(d.fileState!=null){
  m.fileState=String(d.fileState)
  }
  if(d.loadedAs!=null){
  m.loadedAs=String(d.loadedAs)
  }
  if(d.readOnlyVolume!=null){
  m.readOnlyVolume=Boolean(d.readOnlyVolume)
  }
  if(d.caller!=null){
  m.caller=String(d.caller)
  }
  if(d.callerChanged!=null){
  m.callerChanged=Boolean(d.callerChanged)
  }
  if(d["arguments"]){
  if(!Array.isArray(d["arguments"]))
  throw TypeError(".runtimeenforcer.agent.v1.ViolationRecord.arguments: array expected")
  m["arguments"]=Array(d["arguments"].length)
  for(var i=0;i<d["arguments"].length;++i){
  m["arguments"][i]=String(d["arguments"][i])
  }
  }
  if(d.argumentsTruncated!=null){
  m.argumentsTruncated=Boolean(d.argumentsTruncated)
  }
  if(d.initFile!=null){
  m.initFile=String(d.initFile)
  }
  if(d.sharedMapping!=null){
  m.sharedMapping=Boolean(d.sharedMapping)
  }
  return m
};
$ViolationRecord.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d["arguments"]=[]
  }
  if(o.defaults){
  d.timestamp=null
  d.podName=""
  d.containerName=""
  d.executablePath=""
  d.nodeName=""
  d.action=""
  d.policyName=""
  d.workloadName=""
  d.workloadKind=""
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.occurrences=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.occurrences=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.firstObserved=null
  d.pid=0
  d.parentName=""
  d.containerId=""
  d.image=""
  d.overflow=false
  }
  if(m.timestamp!=null&&Object.hasOwnProperty.call(m,"timestamp")){
  d.timestamp=$Timestamp.toObject(m.timestamp,o,q+1)
  }
  if(m.podName!=null&&Object.hasOwnProperty.call(m,"podName")){
  d.podName=m.podName
  }
  if(m.containerName!=null&&Object.hasOwnProperty.call(m,"containerName")){
  d.containerName=m.containerName
  }
  if(m.executablePath!=null&&Object.hasOwnProperty.call(m,"executablePath")){
  d.executablePath=m.executablePath
  }
  if(m.nodeName!=null&&Object.hasOwnProperty.call(m,"nodeName")){
  d.nodeName=m.nodeName
  }
  if(m.action!=null&&Object.hasOwnProperty.call(m,"action")){
  d.action=m.action
  }
  if(m.policyName!=null&&Object.hasOwnProperty.call(m,"policyName")){
  d.policyName=m.policyName
  }
  if(m.workloadName!=null&&Object.hasOwnProperty.call(m,"workloadName")){
  d.workloadName=m.workloadName
  }
  if(m.workloadKind!=null&&Object.hasOwnProperty.call(m,"workloadKind")){
  d.workloadKind=m.workloadKind
  }
  if(m.occurrences!=null&&Object.hasOwnProperty.call(m,"occurrences")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.occurrences=typeof m.occurrences==="number"?BigInt(m.occurrences):util.Long.fromBits(m.occurrences.low>>>0,m.occurrences.high>>>0,true).toBigInt()
  else if(typeof m.occurrences==="number")
  d.occurrences=o.longs===String?String(m.occurrences):m.occurrences
  else
  d.occurrences=o.longs===String?util.Long.prototype.toString.call(m.occurrences):o.longs===Number?new util.LongBits(m.occurrences.low>>>0,m.occurrences.high>>>0).toNumber(true):m.occurrences
  }
  if(m.firstObserved!=null&&Object.hasOwnProperty.call(m,"firstObserved")){
  d.firstObserved=$Timestamp.toObject(m.firstObserved,o,q+1)
  }
  if(m.reason!=null&&Object.hasOwnProperty.call(m,"reason")){
  d.reason=m.reason
  }
  if(m.origin!=null&&Object.hasOwnProperty.call(m,"origin")){
  d.origin=m.origin
  }
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")){
  d.pid=m.pid
  }
  if(m.uid!=null&&Object.hasOwnProperty.call(m,"uid")){
  d.uid=m.uid
  }
  if(m.parentName!=null&&Object.hasOwnProperty.call(m,"parentName")){
  d.parentName=m.parentName
  }
  if(m.containerId!=null&&Object.hasOwnProperty.call(m,"containerId")){
  d.containerId=m.containerId
  }
  if(m.image!=null&&Object.hasOwnProperty.call(m,"image")){
  d.image=m.image
  }
  if(m.overflow!=null&&Object.hasOwnProperty.call(m,"overflow")){
  d.overflow=m.overflow
  }
  if(m.foreignRoot!=null&&Object.hasOwnProperty.call(m,"foreignRoot")){
  d.foreignRoot=m.foreignRoot
  }
  if(m.fileState!=null&&Object.hasOwnProperty.call(m,"fileState")){
  d.fileState=m.fileState
  }
  if(m.loadedAs!=null&&Object.hasOwnProperty.call(m,"loadedAs")){
  d.loadedAs=m.loadedAs
  }
  if(m.readOnlyVolume!=null&&Object.hasOwnProperty.call(m,"readOnlyVolume")){
  d.readOnlyVolume=m.readOnlyVolume
  }
  if(m.caller!=null&&Object.hasOwnProperty.call(m,"caller")){
  d.caller=m.caller
  }
  if(m.callerChanged!=null&&Object.hasOwnProperty.call(m,"callerChanged")){
  d.callerChanged=m.callerChanged
  }
  if(m["arguments"]&&m["arguments"].length){
  d["arguments"]=Array(m["arguments"].length)
  for(var j=0;j<m["arguments"].length;++j){
  d["arguments"][j]=m["arguments"][j]
  }
  }
  if(m.argumentsTruncated!=null&&Object.hasOwnProperty.call(m,"argumentsTruncated")){
  d.argumentsTruncated=m.argumentsTruncated
  }
  if(m.initFile!=null&&Object.hasOwnProperty.call(m,"initFile")){
  d.initFile=m.initFile
  }
  if(m.sharedMapping!=null&&Object.hasOwnProperty.call(m,"sharedMapping")){
  d.sharedMapping=m.sharedMapping
  }
  return d
};

function $ObservationPage(p){
  this.entries=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ObservationPage.prototype.cursor = null;
$ObservationPage.prototype.resync = false;
$ObservationPage.prototype.entries = util.emptyArray;
$ObservationPage.prototype.more = false;
$ObservationPage.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor"))
  $Cursor.encode(m.cursor,w.uint32(10).fork(),q+1).ldelim()
  if(m.resync!=null&&Object.hasOwnProperty.call(m,"resync")&&m.resync!==false)
  w.uint32(16).bool(m.resync)
  if(m.entries!=null&&m.entries.length){
  for(var i=0;i<m.entries.length;++i)
  $ObservationEntry.encode(m.entries[i],w.uint32(26).fork(),q+1).ldelim()
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")&&m.more!==false)
  w.uint32(32).bool(m.more)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ObservationPage.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ObservationPage
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.cursor=$Cursor.decode(r,r.size(),undefined,q+1,m.cursor)
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.bool())
  m.resync=v
  else
  delete m.resync
  continue
  }
  case 3:
  {
  if(u!==2)
  break
  if(!(m.entries&&m.entries.length))
  m.entries=[]
  m.entries.push($ObservationEntry.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(v=r.bool())
  m.more=v
  else
  delete m.more
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ObservationPage.fromObject = function (d,q){
  if(d instanceof $ObservationPage)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ObservationPage: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ObservationPage
  if(d.cursor!=null){
  if(!util.isObject(d.cursor))
  throw TypeError(".runtimeenforcer.agent.v1.ObservationPage.cursor: object expected")
  m.cursor=$Cursor.fromObject(d.cursor,q+1)
  }
  if(d.resync!=null){
  if(d.resync){
  m.resync=Boolean(d.resync)
  }
  }
  if(d.entries){
  if(!Array.isArray(d.entries))
  throw TypeError(".runtimeenforcer.agent.v1.ObservationPage.entries: array expected")
  m.entries=Array(d.entries.length)
  for(var i=0;i<d.entries.length;++i){
  if(!util.isObject(d.entries[i]))
  throw TypeError(".runtimeenforcer.agent.v1.ObservationPage.entries: object expected")
  m.entries[i]=$ObservationEntry.fromObject(d.entries[i],q+1)
  }
  }
  if(d.more!=null){
  if(d.more){
  m.more=Boolean(d.more)
  }
  }
  return m
};
$ObservationPage.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.entries=[]
  }
  if(o.defaults){
  d.cursor=null
  d.resync=false
  d.more=false
  }
  if(m.cursor!=null&&Object.hasOwnProperty.call(m,"cursor")){
  d.cursor=$Cursor.toObject(m.cursor,o,q+1)
  }
  if(m.resync!=null&&Object.hasOwnProperty.call(m,"resync")){
  d.resync=m.resync
  }
  if(m.entries&&m.entries.length){
  d.entries=Array(m.entries.length)
  for(var j=0;j<m.entries.length;++j){
  d.entries[j]=$ObservationEntry.toObject(m.entries[j],o,q+1)
  }
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")){
  d.more=m.more
  }
  return d
};

function $ObservationEntry(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ObservationEntry.prototype.sequence = util.Long.fromNumber(0, true);
$ObservationEntry.prototype.observation = null;
$ObservationEntry.prototype.previousCount = util.Long.fromNumber(0, true);
$ObservationEntry.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.sequence!=null&&Object.hasOwnProperty.call(m,"sequence")&&(typeof m.sequence==="object"?m.sequence.low||m.sequence.high:m.sequence!==0))
  w.uint32(8).uint64(m.sequence)
  if(m.observation!=null&&Object.hasOwnProperty.call(m,"observation"))
  $Observation.encode(m.observation,w.uint32(18).fork(),q+1).ldelim()
  if(m.previousCount!=null&&Object.hasOwnProperty.call(m,"previousCount")&&(typeof m.previousCount==="object"?m.previousCount.low||m.previousCount.high:m.previousCount!==0))
  w.uint32(24).uint64(m.previousCount)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ObservationEntry.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ObservationEntry
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.sequence=v
  else
  delete m.sequence
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.observation=$Observation.decode(r,r.size(),undefined,q+1,m.observation)
  continue
  }
  case 3:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.previousCount=v
  else
  delete m.previousCount
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ObservationEntry.fromObject = function (d,q){
  if(d instanceof $ObservationEntry)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ObservationEntry: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ObservationEntry
  if(d.sequence!=null){
  if(typeof d.sequence==="object"?d.sequence.low||d.sequence.high:Number(d.sequence)!==0){
  if(util.Long)
  m.sequence=util.Long.fromValue(d.sequence,true)
  else if(typeof d.sequence==="string")
  m.sequence=parseInt(d.sequence,10)
  else if(typeof d.sequence==="number")
  m.sequence=d.sequence
  else if(typeof d.sequence==="object")
  m.sequence=new util.LongBits(d.sequence.low>>>0,d.sequence.high>>>0).toNumber(true)
  }
  }
  if(d.observation!=null){
  if(!util.isObject(d.observation))
  throw TypeError(".runtimeenforcer.agent.v1.ObservationEntry.observation: object expected")
  m.observation=$Observation.fromObject(d.observation,q+1)
  }
  if(d.previousCount!=null){
  if(typeof d.previousCount==="object"?d.previousCount.low||d.previousCount.high:Number(d.previousCount)!==0){
  if(util.Long)
  m.previousCount=util.Long.fromValue(d.previousCount,true)
  else if(typeof d.previousCount==="string")
  m.previousCount=parseInt(d.previousCount,10)
  else if(typeof d.previousCount==="number")
  m.previousCount=d.previousCount
  else if(typeof d.previousCount==="object")
  m.previousCount=new util.LongBits(d.previousCount.low>>>0,d.previousCount.high>>>0).toNumber(true)
  }
  }
  return m
};
$ObservationEntry.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.sequence=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.sequence=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.observation=null
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.previousCount=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.previousCount=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  }
  if(m.sequence!=null&&Object.hasOwnProperty.call(m,"sequence")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.sequence=typeof m.sequence==="number"?BigInt(m.sequence):util.Long.fromBits(m.sequence.low>>>0,m.sequence.high>>>0,true).toBigInt()
  else if(typeof m.sequence==="number")
  d.sequence=o.longs===String?String(m.sequence):m.sequence
  else
  d.sequence=o.longs===String?util.Long.prototype.toString.call(m.sequence):o.longs===Number?new util.LongBits(m.sequence.low>>>0,m.sequence.high>>>0).toNumber(true):m.sequence
  }
  if(m.observation!=null&&Object.hasOwnProperty.call(m,"observation")){
  d.observation=$Observation.toObject(m.observation,o,q+1)
  }
  if(m.previousCount!=null&&Object.hasOwnProperty.call(m,"previousCount")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.previousCount=typeof m.previousCount==="number"?BigInt(m.previousCount):util.Long.fromBits(m.previousCount.low>>>0,m.previousCount.high>>>0,true).toBigInt()
  else if(typeof m.previousCount==="number")
  d.previousCount=o.longs===String?String(m.previousCount):m.previousCount
  else
  d.previousCount=o.longs===String?util.Long.prototype.toString.call(m.previousCount):o.longs===Number?new util.LongBits(m.previousCount.low>>>0,m.previousCount.high>>>0).toNumber(true):m.previousCount
  }
  return d
};

function $Observation(p){
  this.origins=[]
  this.pods=[]
  this.nodes=[]
  this.images=[]
  this.hookCommands=[]
  this.hookPaths=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Observation.prototype.namespace = "";
$Observation.prototype.proposal = "";
$Observation.prototype.containerName = "";
$Observation.prototype.executablePath = "";
$Observation.prototype.count = util.Long.fromNumber(0, true);
$Observation.prototype.firstSeen = null;
$Observation.prototype.lastSeen = null;
$Observation.prototype.origins = util.emptyArray;
$Observation.prototype.pods = util.emptyArray;
$Observation.prototype.nodes = util.emptyArray;
$Observation.prototype.images = util.emptyArray;
$Observation.prototype.firstProcess = false;
$Observation.prototype.foreignRoot = false;
$Observation.prototype.hookCommands = util.emptyArray;
$Observation.prototype.hookPaths = util.emptyArray;
$Observation.prototype.callers = "";
$Observation.prototype.processes = "";
$Observation.prototype.loads = "";
$Observation.prototype.fileState = "";
$Observation.prototype.readOnlyVolume = false;
$Observation.prototype.scripts = "";
$Observation.prototype.shellStarts = "";
$Observation.prototype.initFile = "";
$Observation.prototype.loadFacts = "";
$Observation.prototype.proposalUid = "";
$Observation.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")&&m.namespace!=="")
  w.uint32(10).string(m.namespace)
  if(m.proposal!=null&&Object.hasOwnProperty.call(m,"proposal")&&m.proposal!=="")
  w.uint32(18).string(m.proposal)
  if(m.containerName!=null&&Object.hasOwnProperty.call(m,"containerName")&&m.containerName!=="")
  w.uint32(26).string(m.containerName)
  if(m.executablePath!=null&&Object.hasOwnProperty.call(m,"executablePath")&&m.executablePath!=="")
  w.uint32(34).string(m.executablePath)
  if(m.count!=null&&Object.hasOwnProperty.call(m,"count")&&(typeof m.count==="object"?m.count.low||m.count.high:m.count!==0))
  w.uint32(40).uint64(m.count)
  if(m.firstSeen!=null&&Object.hasOwnProperty.call(m,"firstSeen"))
  $Timestamp.encode(m.firstSeen,w.uint32(50).fork(),q+1).ldelim()
  if(m.lastSeen!=null&&Object.hasOwnProperty.call(m,"lastSeen"))
  $Timestamp.encode(m.lastSeen,w.uint32(58).fork(),q+1).ldelim()
  if(m.origins!=null&&m.origins.length){
  for(var i=0;i<m.origins.length;++i)
  w.uint32(66).string(m.origins[i])
  }
  if(m.pods!=null&&m.pods.length){
  for(var i=0;i<m.pods.length;++i)
  w.uint32(74).string(m.pods[i])
  }
  if(m.nodes!=null&&m.nodes.length){
  for(var i=0;i<m.nodes.length;++i)
  w.uint32(82).string(m.nodes[i])
  }
  if(m.images!=null&&m.images.length){
  for(var i=0;i<m.images.length;++i)
  w.uint32(90).string(m.images[i])
  }
  if(m.firstProcess!=null&&Object.hasOwnProperty.call(m,"firstProcess")&&m.firstProcess!==false)
  w.uint32(96).bool(m.firstProcess)
  if(m.foreignRoot!=null&&Object.hasOwnProperty.call(m,"foreignRoot")&&m.foreignRoot!==false)
  w.uint32(104).bool(m.foreignRoot)
  if(m.hookCommands!=null&&m.hookCommands.length){
  for(var i=0;i<m.hookCommands.length;++i)
  w.uint32(114).string(m.hookCommands[i])
  }
  if(m.hookPaths!=null&&m.hookPaths.length){
  for(var i=0;i<m.hookPaths.length;++i)
  w.uint32(122).string(m.hookPaths[i])
  }
  if(m.callers!=null&&Object.hasOwnProperty.call(m,"callers")&&m.callers!=="")
  w.uint32(130).string(m.callers)
  if(m.processes!=null&&Object.hasOwnProperty.call(m,"processes")&&m.processes!=="")
  w.uint32(138).string(m.processes)
  if(m.loads!=null&&Object.hasOwnProperty.call(m,"loads")&&m.loads!=="")
  w.uint32(146).string(m.loads)
  if(m.fileState!=null&&Object.hasOwnProperty.call(m,"fileState")&&m.fileState!=="")
  w.uint32(154).string(m.fileState)
  if(m.readOnlyVolume!=null&&Object.hasOwnProperty.call(m,"readOnlyVolume")&&m.readOnlyVolume!==false)
  w.uint32(160).bool(m.readOnlyVolume)
  if(m.scripts!=null&&Object.hasOwnProperty.call(m,"scripts")&&m.scripts!=="")
  w.uint32(170).string(m.scripts)
  if(m.shellStarts!=null&&Object.hasOwnProperty.call(m,"shellStarts")&&m.shellStarts!=="")
  w.uint32(178).string(m.shellStarts)
  if(m.initFile!=null&&Object.hasOwnProperty.call(m,"initFile")&&m.initFile!=="")
  w.uint32(186).string(m.initFile)
  if(m.loadFacts!=null&&Object.hasOwnProperty.call(m,"loadFacts")&&m.loadFacts!=="")
  w.uint32(194).string(m.loadFacts)
  if(m.proposalUid!=null&&Object.hasOwnProperty.call(m,"proposalUid")&&m.proposalUid!=="")
  w.uint32(202).string(m.proposalUid)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Observation.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $Observation
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.namespace=v
  else
  delete m.namespace
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.proposal=v
  else
  delete m.proposal
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.containerName=v
  else
  delete m.containerName
  continue
  }
  case 4:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.executablePath=v
  else
  delete m.executablePath
  continue
  }
  case 5:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.count=v
  else
  delete m.count
  continue
  }
  case 6:{
  if(u!==2)
  break
  m.firstSeen=$Timestamp.decode(r,r.size(),undefined,q+1,m.firstSeen)
  continue
  }
  case 7:{
  if(u!==2)
  break
  m.lastSeen=$Timestamp.decode(r,r.size(),undefined,q+1,m.lastSeen)
  continue
  }
  case 8:
  {
  if(u!==2)
  break
  if(!(m.origins&&m.origins.length))
  m.origins=[]
  m.origins.push(r.stringVerify())
  continue
  }
  case 9:
  {
  if(u!==2)
  break
  if(!(m.pods&&m.pods.length))
  m.pods=[]
  m.pods.push(r.stringVerify())
  continue
  }
  case 10:
  {
  if(u!==2)
  break
  if(!(m.nodes&&m.nodes.length))
  m.nodes=[]
  m.nodes.push(r.stringVerify())
  continue
  }
  case 11:
  {
  if(u!==2)
  break
  if(!(m.images&&m.images.length))
  m.images=[]
  m.images.push(r.stringVerify())
  continue
  }
  case 12:{
  if(u!==0)
  break
  if(v=r.bool())
  m.firstProcess=v
  else
  delete m.firstProcess
  continue
  }
  case 13:{
  if(u!==0)
  break
  if(v=r.bool())
  m.foreignRoot=v
  else
  delete m.foreignRoot
  continue
  }
  case 14:
  {
  if(u!==2)
  break
  if(!(m.hookCommands&&m.hookCommands.length))
  m.hookCommands=[]
  m.hookCommands.push(r.stringVerify())
  continue
  }
  case 15:
  {
  if(u!==2)
  break
  if(!(m.hookPaths&&m.hookPaths.length))
  m.hookPaths=[]
  m.hookPaths.push(r.stringVerify())
  continue
  }
  case 16:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.callers=v
  else
  delete m.callers
  continue
  }
  case 17:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.processes=v
  else
  delete m.processes
  continue
  }
  case 18:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.loads=v
  else
  delete m.loads
  continue
  }
  case 19:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.fileState=v
  else
  delete m.fileState
  continue
  }
  case 20:{
  if(u!==0)
  break
  if(v=r.bool())
  m.readOnlyVolume=v
  else
  delete m.readOnlyVolume
  continue
  }
  case 21:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.scripts=v
  else
  delete m.scripts
  continue
  }
  case 22:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.shellStarts=v
  else
  delete m.shellStarts
  continue
  }
  case 23:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.initFile=v
  else
  delete m.initFile
  continue
  }
  case 24:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.loadFacts=v
  else
  delete m.loadFacts
  continue
  }
  case 25:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.proposalUid=v
  else
  delete m.proposalUid
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$Observation.fromObject = function (d,q){
  if(d instanceof $Observation)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.Observation: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Observation
  if(d.namespace!=null){
  if(typeof d.namespace!=="string"||d.namespace.length){
  m.namespace=String(d.namespace)
  }
  }
  if(d.proposal!=null){
  if(typeof d.proposal!=="string"||d.proposal.length){
  m.proposal=String(d.proposal)
  }
  }
  if(d.containerName!=null){
  if(typeof d.containerName!=="string"||d.containerName.length){
  m.containerName=String(d.containerName)
  }
  }
  if(d.executablePath!=null){
  if(typeof d.executablePath!=="string"||d.executablePath.length){
  m.executablePath=String(d.executablePath)
  }
  }
  if(d.count!=null){
  if(typeof d.count==="object"?d.count.low||d.count.high:Number(d.count)!==0){
  if(util.Long)
  m.count=util.Long.fromValue(d.count,true)
  else if(typeof d.count==="string")
  m.count=parseInt(d.count,10)
  else if(typeof d.count==="number")
  m.count=d.count
  else if(typeof d.count==="object")
  m.count=new util.LongBits(d.count.low>>>0,d.count.high>>>0).toNumber(true)
  }
  }
  if(d.firstSeen!=null){
  if(!util.isObject(d.firstSeen))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.firstSeen: object expected")
  m.firstSeen=$Timestamp.fromObject(d.firstSeen,q+1)
  }
  if(d.lastSeen!=null){
  if(!util.isObject(d.lastSeen))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.lastSeen: object expected")
  m.lastSeen=$Timestamp.fromObject(d.lastSeen,q+1)
  }
  if(d.origins){
  if(!Array.isArray(d.origins))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.origins: array expected")
  m.origins=Array(d.origins.length)
  for(var i=0;i<d.origins.length;++i){
  m.origins[i]=String(d.origins[i])
  }
  }
  if(d.pods){
  if(!Array.isArray(d.pods))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.pods: array expected")
  m.pods=Array(d.pods.length)
  for(var i=0;i<d.pods.length;++i){
  m.pods[i]=String(d.pods[i])
  }
  }
  if(d.nodes){
  if(!Array.isArray(d.nodes))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.nodes: array expected")
  m.nodes=Array(d.nodes.length)
  for(var i=0;i<d.nodes.length;++i){
  m.nodes[i]=String(d.nodes[i])
  }
  }
  if(d.images){
  if(!Array.isArray(d.images))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.images: array expected")
  m.images=Array(d.images.length)
  for(var i=0;i<d.images.length;++i){
  m.images[i]=String(d.images[i])
  }
  }
  if(d.firstProcess!=null){
  if(d.firstProcess){
  m.firstProcess=Boolean(d.firstProcess)
  }
  }
  if(d.foreignRoot!=null){
  if(d.foreignRoot){
  m.foreignRoot=Boolean(d.foreignRoot)
  }
  }
  if(d.hookCommands){
  if(!Array.isArray(d.hookCommands))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.hookCommands: array expected")
  m.hookCommands=Array(d.hookCommands.length)
  for(var i=0;i<d.hookCommands.length;++i){
  m.hookCommands[i]=String(d.hookCommands[i])
  }
  }
  if(d.hookPaths){
  if(!Array.isArray(d.hookPaths))
  throw TypeError(".runtimeenforcer.agent.v1.Observation.hookPaths: array expected")
  m.hookPaths=Array(d.hookPaths.length)
  for(var i=0;i<d.hookPaths.length;++i){
  m.hookPaths[i]=String(d.hookPaths[i])
  }
  }
  if(d.callers!=null){
  if(typeof d.callers!=="string"||d.callers.length){
  m.callers=String(d.callers)
  }
  }
  if(d.processes!=null){
  if(typeof d.processes!=="string"||d.processes.length){
  m.processes=String(d.processes)
  }
  }
  if(d.loads!=null){
  if(typeof d.loads!=="string"||d.loads.length){
  m.loads=String(d.loads)
  }
  }
  if(d.fileState!=null){
  if(typeof d.fileState!=="string"||d.fileState.length){
  m.fileState=String(d.fileState)
  }
  }
  if(d.readOnlyVolume!=null){
  if(d.readOnlyVolume){
  m.readOnlyVolume=Boolean(d.readOnlyVolume)
  }
  }
  if(d.scripts!=null){
  if(typeof d.scripts!=="string"||d.scripts.length){
  m.scripts=String(d.scripts)
  }
  }
  if(d.shellStarts!=null){
  if(typeof d.shellStarts!=="string"||d.shellStarts.length){
  m.shellStarts=String(d.shellStarts)
  }
  }
  if(d.initFile!=null){
  if(typeof d.initFile!=="string"||d.initFile.length){
  m.initFile=String(d.initFile)
  }
  }
  if(d.loadFacts!=null){
  if(typeof d.loadFacts!=="string"||d.loadFacts.length){
  m.loadFacts=String(d.loadFacts)
  }
  }
  if(d.proposalUid!=null){
  if(typeof d.proposalUid!=="string"||d.proposalUid.length){
  m.proposalUid=String(d.proposalUid)
  }
  }
  return m
};
$Observation.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.origins=[]
  d.pods=[]
  d.nodes=[]
  d.images=[]
  d.hookCommands=[]
  d.hookPaths=[]
  }
  if(o.defaults){
  d.namespace=""
  d.proposal=""
  d.containerName=""
  d.executablePath=""
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.count=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.count=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.firstSeen=null
  d.lastSeen=null
  d.firstProcess=false
  d.foreignRoot=false
  d.callers=""
  d.processes=""
  d.loads=""
  d.fileState=""
  d.readOnlyVolume=false
  d.scripts=""
  d.shellStarts=""
  d.initFile=""
  d.loadFacts=""
  d.proposalUid=""
  }
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")){
  d.namespace=m.namespace
  }
  if(m.proposal!=null&&Object.hasOwnProperty.call(m,"proposal")){
  d.proposal=m.proposal
  }
  if(m.containerName!=null&&Object.hasOwnProperty.call(m,"containerName")){
  d.containerName=m.containerName
  }
  if(m.executablePath!=null&&Object.hasOwnProperty.call(m,"executablePath")){
  d.executablePath=m.executablePath
  }
  if(m.count!=null&&Object.hasOwnProperty.call(m,"count")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.count=typeof m.count==="number"?BigInt(m.count):util.Long.fromBits(m.count.low>>>0,m.count.high>>>0,true).toBigInt()
  else if(typeof m.count==="number")
  d.count=o.longs===String?String(m.count):m.count
  else
  d.count=o.longs===String?util.Long.prototype.toString.call(m.count):o.longs===Number?new util.LongBits(m.count.low>>>0,m.count.high>>>0).toNumber(true):m.count
  }
  if(m.firstSeen!=null&&Object.hasOwnProperty.call(m,"firstSeen")){
  d.firstSeen=$Timestamp.toObject(m.firstSeen,o,q+1)
  }
  if(m.lastSeen!=null&&Object.hasOwnProperty.call(m,"lastSeen")){
  d.lastSeen=$Timestamp.toObject(m.lastSeen,o,q+1)
  }
  if(m.origins&&m.origins.length){
  d.origins=Array(m.origins.length)
  for(var j=0;j<m.origins.length;++j){
  d.origins[j]=m.origins[j]
  }
  }
  if(m.pods&&m.pods.length){
  d.pods=Array(m.pods.length)
  for(var j=0;j<m.pods.length;++j){
  d.pods[j]=m.pods[j]
  }
  }
  if(m.nodes&&m.nodes.length){
  d.nodes=Array(m.nodes.length)
  for(var j=0;j<m.nodes.length;++j){
  d.nodes[j]=m.nodes[j]
  }
  }
  if(m.images&&m.images.length){
  d.images=Array(m.images.length)
  for(var j=0;j<m.images.length;++j){
  d.images[j]=m.images[j]
  }
  }
  if(m.firstProcess!=null&&Object.hasOwnProperty.call(m,"firstProcess")){
  d.firstProcess=m.firstProcess
  }
  if(m.foreignRoot!=null&&Object.hasOwnProperty.call(m,"foreignRoot")){
  d.foreignRoot=m.foreignRoot
  }
  if(m.hookCommands&&m.hookCommands.length){
  d.hookCommands=Array(m.hookCommands.length)
  for(var j=0;j<m.hookCommands.length;++j){
  d.hookCommands[j]=m.hookCommands[j]
  }
  }
  if(m.hookPaths&&m.hookPaths.length){
  d.hookPaths=Array(m.hookPaths.length)
  for(var j=0;j<m.hookPaths.length;++j){
  d.hookPaths[j]=m.hookPaths[j]
  }
  }
  if(m.callers!=null&&Object.hasOwnProperty.call(m,"callers")){
  d.callers=m.callers
  }
  if(m.processes!=null&&Object.hasOwnProperty.call(m,"processes")){
  d.processes=m.processes
  }
  if(m.loads!=null&&Object.hasOwnProperty.call(m,"loads")){
  d.loads=m.loads
  }
  if(m.fileState!=null&&Object.hasOwnProperty.call(m,"fileState")){
  d.fileState=m.fileState
  }
  if(m.readOnlyVolume!=null&&Object.hasOwnProperty.call(m,"readOnlyVolume")){
  d.readOnlyVolume=m.readOnlyVolume
  }
  if(m.scripts!=null&&Object.hasOwnProperty.call(m,"scripts")){
  d.scripts=m.scripts
  }
  if(m.shellStarts!=null&&Object.hasOwnProperty.call(m,"shellStarts")){
  d.shellStarts=m.shellStarts
  }
  if(m.initFile!=null&&Object.hasOwnProperty.call(m,"initFile")){
  d.initFile=m.initFile
  }
  if(m.loadFacts!=null&&Object.hasOwnProperty.call(m,"loadFacts")){
  d.loadFacts=m.loadFacts
  }
  if(m.proposalUid!=null&&Object.hasOwnProperty.call(m,"proposalUid")){
  d.proposalUid=m.proposalUid
  }
  return d
};

function $AcknowledgeRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$AcknowledgeRequest.prototype.violations = null;
$AcknowledgeRequest.prototype.observations = null;
$AcknowledgeRequest.prototype.credit = 0;
$AcknowledgeRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.violations!=null&&Object.hasOwnProperty.call(m,"violations"))
  $Cursor.encode(m.violations,w.uint32(10).fork(),q+1).ldelim()
  if(m.observations!=null&&Object.hasOwnProperty.call(m,"observations"))
  $Cursor.encode(m.observations,w.uint32(18).fork(),q+1).ldelim()
  if(m.credit!=null&&Object.hasOwnProperty.call(m,"credit")&&m.credit!==0)
  w.uint32(24).uint32(m.credit)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$AcknowledgeRequest.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $AcknowledgeRequest
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.violations=$Cursor.decode(r,r.size(),undefined,q+1,m.violations)
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.observations=$Cursor.decode(r,r.size(),undefined,q+1,m.observations)
  continue
  }
  case 3:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.credit=v
  else
  delete m.credit
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$AcknowledgeRequest.fromObject = function (d,q){
  if(d instanceof $AcknowledgeRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.AcknowledgeRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $AcknowledgeRequest
  if(d.violations!=null){
  if(!util.isObject(d.violations))
  throw TypeError(".runtimeenforcer.agent.v1.AcknowledgeRequest.violations: object expected")
  m.violations=$Cursor.fromObject(d.violations,q+1)
  }
  if(d.observations!=null){
  if(!util.isObject(d.observations))
  throw TypeError(".runtimeenforcer.agent.v1.AcknowledgeRequest.observations: object expected")
  m.observations=$Cursor.fromObject(d.observations,q+1)
  }
  if(d.credit!=null){
  if(Number(d.credit)!==0){
  m.credit=d.credit>>>0
  }
  }
  return m
};
$AcknowledgeRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.violations=null
  d.observations=null
  d.credit=0
  }
  if(m.violations!=null&&Object.hasOwnProperty.call(m,"violations")){
  d.violations=$Cursor.toObject(m.violations,o,q+1)
  }
  if(m.observations!=null&&Object.hasOwnProperty.call(m,"observations")){
  d.observations=$Cursor.toObject(m.observations,o,q+1)
  }
  if(m.credit!=null&&Object.hasOwnProperty.call(m,"credit")){
  d.credit=m.credit
  }
  return d
};

function $AcknowledgeResponse(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$AcknowledgeResponse.prototype.violationsAccepted = false;
$AcknowledgeResponse.prototype.observationsAccepted = false;
$AcknowledgeResponse.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.violationsAccepted!=null&&Object.hasOwnProperty.call(m,"violationsAccepted")&&m.violationsAccepted!==false)
  w.uint32(8).bool(m.violationsAccepted)
  if(m.observationsAccepted!=null&&Object.hasOwnProperty.call(m,"observationsAccepted")&&m.observationsAccepted!==false)
  w.uint32(16).bool(m.observationsAccepted)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$AcknowledgeResponse.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $AcknowledgeResponse
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(v=r.bool())
  m.violationsAccepted=v
  else
  delete m.violationsAccepted
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.bool())
  m.observationsAccepted=v
  else
  delete m.observationsAccepted
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$AcknowledgeResponse.fromObject = function (d,q){
  if(d instanceof $AcknowledgeResponse)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.AcknowledgeResponse: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $AcknowledgeResponse
  if(d.violationsAccepted!=null){
  if(d.violationsAccepted){
  m.violationsAccepted=Boolean(d.violationsAccepted)
  }
  }
  if(d.observationsAccepted!=null){
  if(d.observationsAccepted){
  m.observationsAccepted=Boolean(d.observationsAccepted)
  }
  }
  return m
};
$AcknowledgeResponse.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.violationsAccepted=false
  d.observationsAccepted=false
  }
  if(m.violationsAccepted!=null&&Object.hasOwnProperty.call(m,"violationsAccepted")){
  d.violationsAccepted=m.violationsAccepted
  }
  if(m.observationsAccepted!=null&&Object.hasOwnProperty.call(m,"observationsAccepted")){
  d.observationsAccepted=m.observationsAccepted
  }
  return d
};

function $ListPoliciesStatusRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ListPoliciesStatusRequest.prototype.pageToken = "";
$ListPoliciesStatusRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pageToken!=null&&Object.hasOwnProperty.call(m,"pageToken")&&m.pageToken!=="")
  w.uint32(10).string(m.pageToken)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ListPoliciesStatusRequest.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ListPoliciesStatusRequest
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.pageToken=v
  else
  delete m.pageToken
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ListPoliciesStatusRequest.fromObject = function (d,q){
  if(d instanceof $ListPoliciesStatusRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ListPoliciesStatusRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ListPoliciesStatusRequest
  if(d.pageToken!=null){
  if(typeof d.pageToken!=="string"||d.pageToken.length){
  m.pageToken=String(d.pageToken)
  }
  }
  return m
};
$ListPoliciesStatusRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pageToken=""
  }
  if(m.pageToken!=null&&Object.hasOwnProperty.call(m,"pageToken")){
  d.pageToken=m.pageToken
  }
  return d
};

function $ListPoliciesStatusResponse(p){
  this.policies={}
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ListPoliciesStatusResponse.prototype.policies = util.emptyObject;
$ListPoliciesStatusResponse.prototype.nextPageToken = "";
$ListPoliciesStatusResponse.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.policies!=null&&Object.hasOwnProperty.call(m,"policies")){
  for(var ks=Object.keys(m.policies),i=0;i<ks.length;++i){
  w.uint32(10).fork().uint32(10).string(ks[i])
  $PolicyStatus.encode(m.policies[ks[i]],w.uint32(18).fork(),q+1).ldelim().ldelim()
  }
  }
  if(m.nextPageToken!=null&&Object.hasOwnProperty.call(m,"nextPageToken")&&m.nextPageToken!=="")
  w.uint32(18).string(m.nextPageToken)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ListPoliciesStatusResponse.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,k,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ListPoliciesStatusResponse
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if(m.policies===util.emptyObject)
  m.policies={}
  var c2=r.size()+r.pos
  if(c2>r.len)
  throw RangeError("index out of range")
  r.len=c2
  k=""
  v=null
  while(r.pos<c2){
  var t2=r.tag()
  u=t2&7
  switch(t2>>>=3){
  case 1:
  if(u!==2)
  break
  k=r.stringVerify()
  continue
  case 2:
  if(u!==2)
  break
  v=$PolicyStatus.decode(r,r.size(),undefined,q+1,v)
  continue
  }
  r.skipType(u,q,t2)
  }
  if(r.pos!==c2)
  throw RangeError("index out of range")
  r.len=c
  if(k==="__proto__")
  util.makeProp(m.policies,k)
  m.policies[k]=v||new $PolicyStatus
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.nextPageToken=v
  else
  delete m.nextPageToken
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ListPoliciesStatusResponse.fromObject = function (d,q){
  if(d instanceof $ListPoliciesStatusResponse)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ListPoliciesStatusResponse: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ListPoliciesStatusResponse
  if(d.policies){
  if(!util.isObject(d.policies))
  throw TypeError(".runtimeenforcer.agent.v1.ListPoliciesStatusResponse.policies: object expected")
  m.policies={}
  for(var ks=Object.keys(d.policies),i=0;i<ks.length;++i){
  if(ks[i]==="__proto__")
  util.makeProp(m.policies,ks[i])
  if(!util.isObject(d.policies[ks[i]]))
  throw TypeError(".runtimeenforcer.agent.v1.ListPoliciesStatusResponse.policies: object expected")
  m.policies[ks[i]]=$PolicyStatus.fromObject(d.policies[ks[i]],q+1)
  }
  }
  if(d.nextPageToken!=null){
  if(typeof d.nextPageToken!=="string"||d.nextPageToken.length){
  m.nextPageToken=String(d.nextPageToken)
  }
  }
  return m
};
$ListPoliciesStatusResponse.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.objects||o.defaults){
  d.policies={}
  }
  if(o.defaults){
  d.nextPageToken=""
  }
  var ks2
  if(m.policies&&(ks2=Object.keys(m.policies)).length){
  d.policies={}
  for(var j=0;j<ks2.length;++j){
  if(ks2[j]==="__proto__")
  util.makeProp(d.policies,ks2[j])
  d.policies[ks2[j]]=$PolicyStatus.toObject(m.policies[ks2[j]],o,q+1)
  }
  }
  if(m.nextPageToken!=null&&Object.hasOwnProperty.call(m,"nextPageToken")){
  d.nextPageToken=m.nextPageToken
  }
  return d
};

function $ListPodsRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ListPodsRequest.prototype.pageToken = "";
$ListPodsRequest.prototype.namespace = "";
$ListPodsRequest.prototype.podName = "";
$ListPodsRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pageToken!=null&&Object.hasOwnProperty.call(m,"pageToken")&&m.pageToken!=="")
  w.uint32(10).string(m.pageToken)
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")&&m.namespace!=="")
  w.uint32(18).string(m.namespace)
  if(m.podName!=null&&Object.hasOwnProperty.call(m,"podName")&&m.podName!=="")
  w.uint32(26).string(m.podName)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ListPodsRequest.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ListPodsRequest
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.pageToken=v
  else
  delete m.pageToken
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.namespace=v
  else
  delete m.namespace
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.podName=v
  else
  delete m.podName
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ListPodsRequest.fromObject = function (d,q){
  if(d instanceof $ListPodsRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ListPodsRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ListPodsRequest
  if(d.pageToken!=null){
  if(typeof d.pageToken!=="string"||d.pageToken.length){
  m.pageToken=String(d.pageToken)
  }
  }
  if(d.namespace!=null){
  if(typeof d.namespace!=="string"||d.namespace.length){
  m.namespace=String(d.namespace)
  }
  }
  if(d.podName!=null){
  if(typeof d.podName!=="string"||d.podName.length){
  m.podName=String(d.podName)
  }
  }
  return m
};
$ListPodsRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pageToken=""
  d.namespace=""
  d.podName=""
  }
  if(m.pageToken!=null&&Object.hasOwnProperty.call(m,"pageToken")){
  d.pageToken=m.pageToken
  }
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")){
  d.namespace=m.namespace
  }
  if(m.podName!=null&&Object.hasOwnProperty.call(m,"podName")){
  d.podName=m.podName
  }
  return d
};

function $ListPodsResponse(p){
  this.pods=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ListPodsResponse.prototype.pods = util.emptyArray;
$ListPodsResponse.prototype.nextPageToken = "";
$ListPodsResponse.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pods!=null&&m.pods.length){
  for(var i=0;i<m.pods.length;++i)
  $PodView.encode(m.pods[i],w.uint32(10).fork(),q+1).ldelim()
  }
  if(m.nextPageToken!=null&&Object.hasOwnProperty.call(m,"nextPageToken")&&m.nextPageToken!=="")
  w.uint32(18).string(m.nextPageToken)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ListPodsResponse.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ListPodsResponse
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:
  {
  if(u!==2)
  break
  if(!(m.pods&&m.pods.length))
  m.pods=[]
  m.pods.push($PodView.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.nextPageToken=v
  else
  delete m.nextPageToken
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ListPodsResponse.fromObject = function (d,q){
  if(d instanceof $ListPodsResponse)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ListPodsResponse: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ListPodsResponse
  if(d.pods){
  if(!Array.isArray(d.pods))
  throw TypeError(".runtimeenforcer.agent.v1.ListPodsResponse.pods: array expected")
  m.pods=Array(d.pods.length)
  for(var i=0;i<d.pods.length;++i){
  if(!util.isObject(d.pods[i]))
  throw TypeError(".runtimeenforcer.agent.v1.ListPodsResponse.pods: object expected")
  m.pods[i]=$PodView.fromObject(d.pods[i],q+1)
  }
  }
  if(d.nextPageToken!=null){
  if(typeof d.nextPageToken!=="string"||d.nextPageToken.length){
  m.nextPageToken=String(d.nextPageToken)
  }
  }
  return m
};
$ListPodsResponse.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.pods=[]
  }
  if(o.defaults){
  d.nextPageToken=""
  }
  if(m.pods&&m.pods.length){
  d.pods=Array(m.pods.length)
  for(var j=0;j<m.pods.length;++j){
  d.pods[j]=$PodView.toObject(m.pods[j],o,q+1)
  }
  }
  if(m.nextPageToken!=null&&Object.hasOwnProperty.call(m,"nextPageToken")){
  d.nextPageToken=m.nextPageToken
  }
  return d
};

function $PodView(p){
  this.containers={}
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$PodView.prototype.meta = null;
$PodView.prototype.containers = util.emptyObject;
$PodView.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.meta!=null&&Object.hasOwnProperty.call(m,"meta"))
  $PodMeta.encode(m.meta,w.uint32(10).fork(),q+1).ldelim()
  if(m.containers!=null&&Object.hasOwnProperty.call(m,"containers")){
  for(var ks=Object.keys(m.containers),i=0;i<ks.length;++i){
  w.uint32(18).fork().uint32(10).string(ks[i])
  $ContainerMeta.encode(m.containers[ks[i]],w.uint32(18).fork(),q+1).ldelim().ldelim()
  }
  }
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$PodView.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,k,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $PodView
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  m.meta=$PodMeta.decode(r,r.size(),undefined,q+1,m.meta)
  continue
  }
  case 2:{
  if(u!==2)
  break
  if(m.containers===util.emptyObject)
  m.containers={}
  var c2=r.size()+r.pos
  if(c2>r.len)
  throw RangeError("index out of range")
  r.len=c2
  k=""
  v=null
  while(r.pos<c2){
  var t2=r.tag()
  u=t2&7
  switch(t2>>>=3){
  case 1:
  if(u!==2)
  break
  k=r.stringVerify()
  continue
  case 2:
  if(u!==2)
  break
  v=$ContainerMeta.decode(r,r.size(),undefined,q+1,v)
  continue
  }
  r.skipType(u,q,t2)
  }
  if(r.pos!==c2)
  throw RangeError("index out of range")
  r.len=c
  if(k==="__proto__")
  util.makeProp(m.containers,k)
  m.containers[k]=v||new $ContainerMeta
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$PodView.fromObject = function (d,q){
  if(d instanceof $PodView)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.PodView: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $PodView
  if(d.meta!=null){
  if(!util.isObject(d.meta))
  throw TypeError(".runtimeenforcer.agent.v1.PodView.meta: object expected")
  m.meta=$PodMeta.fromObject(d.meta,q+1)
  }
  if(d.containers){
  if(!util.isObject(d.containers))
  throw TypeError(".runtimeenforcer.agent.v1.PodView.containers: object expected")
  m.containers={}
  for(var ks=Object.keys(d.containers),i=0;i<ks.length;++i){
  if(ks[i]==="__proto__")
  util.makeProp(m.containers,ks[i])
  if(!util.isObject(d.containers[ks[i]]))
  throw TypeError(".runtimeenforcer.agent.v1.PodView.containers: object expected")
  m.containers[ks[i]]=$ContainerMeta.fromObject(d.containers[ks[i]],q+1)
  }
  }
  return m
};
$PodView.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.objects||o.defaults){
  d.containers={}
  }
  if(o.defaults){
  d.meta=null
  }
  if(m.meta!=null&&Object.hasOwnProperty.call(m,"meta")){
  d.meta=$PodMeta.toObject(m.meta,o,q+1)
  }
  var ks2
  if(m.containers&&(ks2=Object.keys(m.containers)).length){
  d.containers={}
  for(var j=0;j<ks2.length;++j){
  if(ks2[j]==="__proto__")
  util.makeProp(d.containers,ks2[j])
  d.containers[ks2[j]]=$ContainerMeta.toObject(m.containers[ks2[j]],o,q+1)
  }
  }
  return d
};

function $PodMeta(p){
  this.labels={}
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$PodMeta.prototype.id = "";
$PodMeta.prototype.name = "";
$PodMeta.prototype.namespace = "";
$PodMeta.prototype.workloadName = "";
$PodMeta.prototype.workloadType = "";
$PodMeta.prototype.labels = util.emptyObject;
$PodMeta.prototype.omitted = 0;
$PodMeta.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")&&m.id!=="")
  w.uint32(10).string(m.id)
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")&&m.name!=="")
  w.uint32(18).string(m.name)
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")&&m.namespace!=="")
  w.uint32(26).string(m.namespace)
  if(m.workloadName!=null&&Object.hasOwnProperty.call(m,"workloadName")&&m.workloadName!=="")
  w.uint32(34).string(m.workloadName)
  if(m.workloadType!=null&&Object.hasOwnProperty.call(m,"workloadType")&&m.workloadType!=="")
  w.uint32(42).string(m.workloadType)
  if(m.labels!=null&&Object.hasOwnProperty.call(m,"labels")){
  for(var ks=Object.keys(m.labels),i=0;i<ks.length;++i){
  w.uint32(50).fork().uint32(10).string(ks[i])
  .uint32(18).string(m.labels[ks[i]]).ldelim()
  }
  }
  if(m.omitted!=null&&Object.hasOwnProperty.call(m,"omitted")&&m.omitted!==0)
  w.uint32(56).uint32(m.omitted)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$PodMeta.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,k,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $PodMeta
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.id=v
  else
  delete m.id
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.name=v
  else
  delete m.name
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.namespace=v
  else
  delete m.namespace
  continue
  }
  case 4:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.workloadName=v
  else
  delete m.workloadName
  continue
  }
  case 5:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.workloadType=v
  else
  delete m.workloadType
  continue
  }
  case 6:{
  if(u!==2)
  break
  if(m.labels===util.emptyObject)
  m.labels={}
  var c2=r.size()+r.pos
  if(c2>r.len)
  throw RangeError("index out of range")
  r.len=c2
  k=""
  v=""
  while(r.pos<c2){
  var t2=r.tag()
  u=t2&7
  switch(t2>>>=3){
  case 1:
  if(u!==2)
  break
  k=r.stringVerify()
  continue
  case 2:
  if(u!==2)
  break
  v=r.stringVerify()
  continue
  }
  r.skipType(u,q,t2)
  }
  if(r.pos!==c2)
  throw RangeError("index out of range")
  r.len=c
  if(k==="__proto__")
  util.makeProp(m.labels,k)
  m.labels[k]=v
  continue
  }
  case 7:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.omitted=v
  else
  delete m.omitted
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$PodMeta.fromObject = function (d,q){
  if(d instanceof $PodMeta)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.PodMeta: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $PodMeta
  if(d.id!=null){
  if(typeof d.id!=="string"||d.id.length){
  m.id=String(d.id)
  }
  }
  if(d.name!=null){
  if(typeof d.name!=="string"||d.name.length){
  m.name=String(d.name)
  }
  }
  if(d.namespace!=null){
  if(typeof d.namespace!=="string"||d.namespace.length){
  m.namespace=String(d.namespace)
  }
  }
  if(d.workloadName!=null){
  if(typeof d.workloadName!=="string"||d.workloadName.length){
  m.workloadName=String(d.workloadName)
  }
  }
  if(d.workloadType!=null){
  if(typeof d.workloadType!=="string"||d.workloadType.length){
  m.workloadType=String(d.workloadType)
  }
  }
  if(d.labels){
  if(!util.isObject(d.labels))
  throw TypeError(".runtimeenforcer.agent.v1.PodMeta.labels: object expected")
  m.labels={}
  for(var ks=Object.keys(d.labels),i=0;i<ks.length;++i){
  if(ks[i]==="__proto__")
  util.makeProp(m.labels,ks[i])
  m.labels[ks[i]]=String(d.labels[ks[i]])
  }
  }
  if(d.omitted!=null){
  if(Number(d.omitted)!==0){
  m.omitted=d.omitted>>>0
  }
  }
  return m
};
$PodMeta.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.objects||o.defaults){
  d.labels={}
  }
  if(o.defaults){
  d.id=""
  d.name=""
  d.namespace=""
  d.workloadName=""
  d.workloadType=""
  d.omitted=0
  }
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")){
  d.id=m.id
  }
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")){
  d.name=m.name
  }
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")){
  d.namespace=m.namespace
  }
  if(m.workloadName!=null&&Object.hasOwnProperty.call(m,"workloadName")){
  d.workloadName=m.workloadName
  }
  if(m.workloadType!=null&&Object.hasOwnProperty.call(m,"workloadType")){
  d.workloadType=m.workloadType
  }
  var ks2
  if(m.labels&&(ks2=Object.keys(m.labels)).length){
  d.labels={}
  for(var j=0;j<ks2.length;++j){
  if(ks2[j]==="__proto__")
  util.makeProp(d.labels,ks2[j])
  d.labels[ks2[j]]=m.labels[ks2[j]]
  }
  }
  if(m.omitted!=null&&Object.hasOwnProperty.call(m,"omitted")){
  d.omitted=m.omitted
  }
  return d
};

function $ContainerMeta(p){
  this.allPodsPolicies=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ContainerMeta.prototype.id = "";
$ContainerMeta.prototype.name = "";
$ContainerMeta.prototype.cgroupId = util.Long.fromNumber(0, true);
$ContainerMeta.prototype.state = 0;
$ContainerMeta.prototype.policyName = "";
$ContainerMeta.prototype.listed = false;
$ContainerMeta.prototype.image = "";
$ContainerMeta.prototype.pid = 0;
$ContainerMeta.prototype.slot = 0;
$ContainerMeta.prototype.generation = 0;
$ContainerMeta.prototype.mountNamespace = 0;
$ContainerMeta.prototype.policyId = 0;
$ContainerMeta.prototype.presentCgroupId = util.Long.fromNumber(0, true);
$ContainerMeta.prototype.allPodsPolicies = util.emptyArray;
$ContainerMeta.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")&&m.id!=="")
  w.uint32(10).string(m.id)
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")&&m.name!=="")
  w.uint32(18).string(m.name)
  if(m.cgroupId!=null&&Object.hasOwnProperty.call(m,"cgroupId")&&(typeof m.cgroupId==="object"?m.cgroupId.low||m.cgroupId.high:m.cgroupId!==0))
  w.uint32(24).uint64(m.cgroupId)
  if(m.state!=null&&Object.hasOwnProperty.call(m,"state")&&m.state!==0)
  w.uint32(32).int32(m.state)
  if(m.policyName!=null&&Object.hasOwnProperty.call(m,"policyName")&&m.policyName!=="")
  w.uint32(42).string(m.policyName)
  if(m.listed!=null&&Object.hasOwnProperty.call(m,"listed")&&m.listed!==false)
  w.uint32(48).bool(m.listed)
  if(m.image!=null&&Object.hasOwnProperty.call(m,"image")&&m.image!=="")
  w.uint32(58).string(m.image)
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")&&m.pid!==0)
  w.uint32(64).uint32(m.pid)
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")&&m.slot!==0)
  w.uint32(72).uint32(m.slot)
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")&&m.generation!==0)
  w.uint32(80).uint32(m.generation)
  if(m.mountNamespace!=null&&Object.hasOwnProperty.call(m,"mountNamespace")&&m.mountNamespace!==0)
  w.uint32(88).uint32(m.mountNamespace)
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")&&m.policyId!==0)
  w.uint32(96).uint32(m.policyId)
  if(m.presentCgroupId!=null&&Object.hasOwnProperty.call(m,"presentCgroupId")&&(typeof m.presentCgroupId==="object"?m.presentCgroupId.low||m.presentCgroupId.high:m.presentCgroupId!==0))
  w.uint32(104).uint64(m.presentCgroupId)
  if(m.allPodsPolicies!=null&&m.allPodsPolicies.length){
  for(var i=0;i<m.allPodsPolicies.length;++i)
  $BoundPolicy.encode(m.allPodsPolicies[i],w.uint32(114).fork(),q+1).ldelim()
  }
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ContainerMeta.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ContainerMeta
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.id=v
  else
  delete m.id
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.name=v
  else
  delete m.name
  continue
  }
  case 3:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.cgroupId=v
  else
  delete m.cgroupId
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(v=r.int32())
  m.state=v
  else
  delete m.state
  continue
  }
  case 5:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.policyName=v
  else
  delete m.policyName
  continue
  }
  case 6:{
  if(u!==0)
  break
  if(v=r.bool())
  m.listed=v
  else
  delete m.listed
  continue
  }
  case 7:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.image=v
  else
  delete m.image
  continue
  }
  case 8:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.pid=v
  else
  delete m.pid
  continue
  }
  case 9:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.slot=v
  else
  delete m.slot
  continue
  }
  case 10:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.generation=v
  else
  delete m.generation
  continue
  }
  case 11:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.mountNamespace=v
  else
  delete m.mountNamespace
  continue
  }
  case 12:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.policyId=v
  else
  delete m.policyId
  continue
  }
  case 13:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.presentCgroupId=v
  else
  delete m.presentCgroupId
  continue
  }
  case 14:
  {
  if(u!==2)
  break
  if(!(m.allPodsPolicies&&m.allPodsPolicies.length))
  m.allPodsPolicies=[]
  m.allPodsPolicies.push($BoundPolicy.decode(r,r.size(),undefined,q+1))
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ContainerMeta.fromObject = function (d,q){
  if(d instanceof $ContainerMeta)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ContainerMeta: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ContainerMeta
  if(d.id!=null){
  if(typeof d.id!=="string"||d.id.length){
  m.id=String(d.id)
  }
  }
  if(d.name!=null){
  if(typeof d.name!=="string"||d.name.length){
  m.name=String(d.name)
  }
  }
  if(d.cgroupId!=null){
  if(typeof d.cgroupId==="object"?d.cgroupId.low||d.cgroupId.high:Number(d.cgroupId)!==0){
  if(util.Long)
  m.cgroupId=util.Long.fromValue(d.cgroupId,true)
  else if(typeof d.cgroupId==="string")
  m.cgroupId=parseInt(d.cgroupId,10)
  else if(typeof d.cgroupId==="number")
  m.cgroupId=d.cgroupId
  else if(typeof d.cgroupId==="object")
  m.cgroupId=new util.LongBits(d.cgroupId.low>>>0,d.cgroupId.high>>>0).toNumber(true)
  }
  }
  if(d.state!==0&&(typeof d.state!=="string"||({ values: {"CONTAINER_STATE_UNSPECIFIED":0,"CONTAINER_STATE_ENFORCED":1,"CONTAINER_STATE_LEARNING":2,"CONTAINER_STATE_UNBOUND":3,"CONTAINER_STATE_WAITING":4,"CONTAINER_STATE_REFUSED":5,"CONTAINER_STATE_NOT_ENFORCEABLE":6} }).values[d.state]!==0)){
  switch(d.state){
  case"CONTAINER_STATE_UNSPECIFIED":
  case 0:
  m.state=0
  break
  case"CONTAINER_STATE_ENFORCED":
  case 1:
  m.state=1
  break
  case"CONTAINER_STATE_LEARNING":
  case 2:
  m.state=2
  break
  case"CONTAINER_STATE_UNBOUND":
  case 3:
  m.state=3
  break
  case"CONTAINER_STATE_WAITING":
  case 4:
  m.state=4
  break
  case"CONTAINER_STATE_REFUSED":
  case 5:
  m.state=5
  break
  case"CONTAINER_STATE_NOT_ENFORCEABLE":
  case 6:
  m.state=6
  break
  default:
  if(typeof d.state==="number"&&(d.state|0)===d.state)
  m.state=d.state
  }
  }
  if(d.policyName!=null){
  if(typeof d.policyName!=="string"||d.policyName.length){
  m.policyName=String(d.policyName)
  }
  }
  if(d.listed!=null){
  if(d.listed){
  m.listed=Boolean(d.listed)
  }
  }
  if(d.image!=null){
  if(typeof d.image!=="string"||d.image.length){
  m.image=String(d.image)
  }
  }
  if(d.pid!=null){
  if(Number(d.pid)!==0){
  m.pid=d.pid>>>0
  }
  }
  if(d.slot!=null){
  if(Number(d.slot)!==0){
  m.slot=d.slot>>>0
  }
  }
  if(d.generation!=null){
  if(Number(d.generation)!==0){
  m.generation=d.generation>>>0
  }
  }
  if(d.mountNamespace!=null){
  if(Number(d.mountNamespace)!==0){
  m.mountNamespace=d.mountNamespace>>>0
  }
  }
  if(d.policyId!=null){
  if(Number(d.policyId)!==0){
  m.policyId=d.policyId>>>0
  }
  }
  if(d.presentCgroupId!=null){
  if(typeof d.presentCgroupId==="object"?d.presentCgroupId.low||d.presentCgroupId.high:Number(d.presentCgroupId)!==0){
  if(util.Long)
  m.presentCgroupId=util.Long.fromValue(d.presentCgroupId,true)
  else if(typeof d.presentCgroupId==="string")
  m.presentCgroupId=parseInt(d.presentCgroupId,10)
  else if(typeof d.presentCgroupId==="number")
  m.presentCgroupId=d.presentCgroupId
  else if(typeof d.presentCgroupId==="object")
  m.presentCgroupId=new util.LongBits(d.presentCgroupId.low>>>0,d.presentCgroupId.high>>>0).toNumber(true)
  }
  }
  if(d.allPodsPolicies){
  if(!Array.isArray(d.allPodsPolicies))
  throw TypeError(".runtimeenforcer.agent.v1.ContainerMeta.allPodsPolicies: array expected")
  m.allPodsPolicies=Array(d.allPodsPolicies.length)
  for(var i=0;i<d.allPodsPolicies.length;++i){
  if(!util.isObject(d.allPodsPolicies[i]))
  throw TypeError(".runtimeenforcer.agent.v1.ContainerMeta.allPodsPolicies: object expected")
  m.allPodsPolicies[i]=$BoundPolicy.fromObject(d.allPodsPolicies[i],q+1)
  }
  }
  return m
};
$ContainerMeta.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.allPodsPolicies=[]
  }
  if(o.defaults){
  d.id=""
  d.name=""
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.cgroupId=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.cgroupId=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.state=o.enums===String?"CONTAINER_STATE_UNSPECIFIED":0
  d.policyName=""
  d.listed=false
  d.image=""
  d.pid=0
  d.slot=0
  d.generation=0
  d.mountNamespace=0
  d.policyId=0
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.presentCgroupId=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.presentCgroupId=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  }
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")){
  d.id=m.id
  }
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")){
  d.name=m.name
  }
  if(m.cgroupId!=null&&Object.hasOwnProperty.call(m,"cgroupId")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.cgroupId=typeof m.cgroupId==="number"?BigInt(m.cgroupId):util.Long.fromBits(m.cgroupId.low>>>0,m.cgroupId.high>>>0,true).toBigInt()
  else if(typeof m.cgroupId==="number")
  d.cgroupId=o.longs===String?String(m.cgroupId):m.cgroupId
  else
  d.cgroupId=o.longs===String?util.Long.prototype.toString.call(m.cgroupId):o.longs===Number?new util.LongBits(m.cgroupId.low>>>0,m.cgroupId.high>>>0).toNumber(true):m.cgroupId
  }
  if(m.state!=null&&Object.hasOwnProperty.call(m,"state")){
  d.state=o.enums===String?(({ values: {"CONTAINER_STATE_UNSPECIFIED":0,"CONTAINER_STATE_ENFORCED":1,"CONTAINER_STATE_LEARNING":2,"CONTAINER_STATE_UNBOUND":3,"CONTAINER_STATE_WAITING":4,"CONTAINER_STATE_REFUSED":5,"CONTAINER_STATE_NOT_ENFORCEABLE":6} }).values[m.state]===undefined?m.state:({ values: {"CONTAINER_STATE_UNSPECIFIED":0,"CONTAINER_STATE_ENFORCED":1,"CONTAINER_STATE_LEARNING":2,"CONTAINER_STATE_UNBOUND":3,"CONTAINER_STATE_WAITING":4,"CONTAINER_STATE_REFUSED":5,"CONTAINER_STATE_NOT_ENFORCEABLE":6} }).values[m.state]):m.state
  }
  if(m.policyName!=null&&Object.hasOwnProperty.call(m,"policyName")){
  d.policyName=m.policyName
  }
  if(m.listed!=null&&Object.hasOwnProperty.call(m,"listed")){
  d.listed=m.listed
  }
  if(m.image!=null&&Object.hasOwnProperty.call(m,"image")){
  d.image=m.image
  }
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")){
  d.pid=m.pid
  }
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")){
  d.slot=m.slot
  }
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")){
  d.generation=m.generation
  }
  if(m.mountNamespace!=null&&Object.hasOwnProperty.call(m,"mountNamespace")){
  d.mountNamespace=m.mountNamespace
  }
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")){
  d.policyId=m.policyId
  }
  if(m.presentCgroupId!=null&&Object.hasOwnProperty.call(m,"presentCgroupId")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.presentCgroupId=typeof m.presentCgroupId==="number"?BigInt(m.presentCgroupId):util.Long.fromBits(m.presentCgroupId.low>>>0,m.presentCgroupId.high>>>0,true).toBigInt()
  else if(typeof m.presentCgroupId==="number")
  d.presentCgroupId=o.longs===String?String(m.presentCgroupId):m.presentCgroupId
  else
  d.presentCgroupId=o.longs===String?util.Long.prototype.toString.call(m.presentCgroupId):o.longs===Number?new util.LongBits(m.presentCgroupId.low>>>0,m.presentCgroupId.high>>>0).toNumber(true):m.presentCgroupId
  }
  if(m.allPodsPolicies&&m.allPodsPolicies.length){
  d.allPodsPolicies=Array(m.allPodsPolicies.length)
  for(var j=0;j<m.allPodsPolicies.length;++j){
  d.allPodsPolicies[j]=$BoundPolicy.toObject(m.allPodsPolicies[j],o,q+1)
  }
  }
  return d
};

function $BoundPolicy(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$BoundPolicy.prototype.policyName = "";
$BoundPolicy.prototype.slot = 0;
$BoundPolicy.prototype.generation = 0;
$BoundPolicy.prototype.policyId = 0;
$BoundPolicy.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.policyName!=null&&Object.hasOwnProperty.call(m,"policyName")&&m.policyName!=="")
  w.uint32(10).string(m.policyName)
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")&&m.slot!==0)
  w.uint32(16).uint32(m.slot)
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")&&m.generation!==0)
  w.uint32(24).uint32(m.generation)
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")&&m.policyId!==0)
  w.uint32(32).uint32(m.policyId)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$BoundPolicy.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $BoundPolicy
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.policyName=v
  else
  delete m.policyName
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.slot=v
  else
  delete m.slot
  continue
  }
  case 3:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.generation=v
  else
  delete m.generation
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.policyId=v
  else
  delete m.policyId
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$BoundPolicy.fromObject = function (d,q){
  if(d instanceof $BoundPolicy)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.BoundPolicy: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $BoundPolicy
  if(d.policyName!=null){
  if(typeof d.policyName!=="string"||d.policyName.length){
  m.policyName=String(d.policyName)
  }
  }
  if(d.slot!=null){
  if(Number(d.slot)!==0){
  m.slot=d.slot>>>0
  }
  }
  if(d.generation!=null){
  if(Number(d.generation)!==0){
  m.generation=d.generation>>>0
  }
  }
  if(d.policyId!=null){
  if(Number(d.policyId)!==0){
  m.policyId=d.policyId>>>0
  }
  }
  return m
};
$BoundPolicy.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.policyName=""
  d.slot=0
  d.generation=0
  d.policyId=0
  }
  if(m.policyName!=null&&Object.hasOwnProperty.call(m,"policyName")){
  d.policyName=m.policyName
  }
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")){
  d.slot=m.slot
  }
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")){
  d.generation=m.generation
  }
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")){
  d.policyId=m.policyId
  }
  return d
};

function $ListBindingsRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ListBindingsRequest.prototype.pageToken = "";
$ListBindingsRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pageToken!=null&&Object.hasOwnProperty.call(m,"pageToken")&&m.pageToken!=="")
  w.uint32(10).string(m.pageToken)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ListBindingsRequest.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ListBindingsRequest
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.pageToken=v
  else
  delete m.pageToken
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ListBindingsRequest.fromObject = function (d,q){
  if(d instanceof $ListBindingsRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ListBindingsRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ListBindingsRequest
  if(d.pageToken!=null){
  if(typeof d.pageToken!=="string"||d.pageToken.length){
  m.pageToken=String(d.pageToken)
  }
  }
  return m
};
$ListBindingsRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pageToken=""
  }
  if(m.pageToken!=null&&Object.hasOwnProperty.call(m,"pageToken")){
  d.pageToken=m.pageToken
  }
  return d
};

function $ListBindingsResponse(p){
  this.bindings=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ListBindingsResponse.prototype.bindings = util.emptyArray;
$ListBindingsResponse.prototype.nextPageToken = "";
$ListBindingsResponse.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.bindings!=null&&m.bindings.length){
  for(var i=0;i<m.bindings.length;++i)
  $KernelBinding.encode(m.bindings[i],w.uint32(10).fork(),q+1).ldelim()
  }
  if(m.nextPageToken!=null&&Object.hasOwnProperty.call(m,"nextPageToken")&&m.nextPageToken!=="")
  w.uint32(18).string(m.nextPageToken)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ListBindingsResponse.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $ListBindingsResponse
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:
  {
  if(u!==2)
  break
  if(!(m.bindings&&m.bindings.length))
  m.bindings=[]
  m.bindings.push($KernelBinding.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.nextPageToken=v
  else
  delete m.nextPageToken
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$ListBindingsResponse.fromObject = function (d,q){
  if(d instanceof $ListBindingsResponse)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.ListBindingsResponse: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ListBindingsResponse
  if(d.bindings){
  if(!Array.isArray(d.bindings))
  throw TypeError(".runtimeenforcer.agent.v1.ListBindingsResponse.bindings: array expected")
  m.bindings=Array(d.bindings.length)
  for(var i=0;i<d.bindings.length;++i){
  if(!util.isObject(d.bindings[i]))
  throw TypeError(".runtimeenforcer.agent.v1.ListBindingsResponse.bindings: object expected")
  m.bindings[i]=$KernelBinding.fromObject(d.bindings[i],q+1)
  }
  }
  if(d.nextPageToken!=null){
  if(typeof d.nextPageToken!=="string"||d.nextPageToken.length){
  m.nextPageToken=String(d.nextPageToken)
  }
  }
  return m
};
$ListBindingsResponse.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.bindings=[]
  }
  if(o.defaults){
  d.nextPageToken=""
  }
  if(m.bindings&&m.bindings.length){
  d.bindings=Array(m.bindings.length)
  for(var j=0;j<m.bindings.length;++j){
  d.bindings[j]=$KernelBinding.toObject(m.bindings[j],o,q+1)
  }
  }
  if(m.nextPageToken!=null&&Object.hasOwnProperty.call(m,"nextPageToken")){
  d.nextPageToken=m.nextPageToken
  }
  return d
};

function $KernelBinding(p){
  this.further=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$KernelBinding.prototype.cgroupId = util.Long.fromNumber(0, true);
$KernelBinding.prototype.slot = 0;
$KernelBinding.prototype.indexed = false;
$KernelBinding.prototype.slotCgroupId = util.Long.fromNumber(0, true);
$KernelBinding.prototype.generation = 0;
$KernelBinding.prototype.mountNamespace = 0;
$KernelBinding.prototype.policyId = 0;
$KernelBinding.prototype.learning = false;
$KernelBinding.prototype.mode = 0;
$KernelBinding.prototype.namespaceIndexed = false;
$KernelBinding.prototype.further = util.emptyArray;
$KernelBinding.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.cgroupId!=null&&Object.hasOwnProperty.call(m,"cgroupId")&&(typeof m.cgroupId==="object"?m.cgroupId.low||m.cgroupId.high:m.cgroupId!==0))
  w.uint32(8).uint64(m.cgroupId)
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")&&m.slot!==0)
  w.uint32(16).uint32(m.slot)
  if(m.indexed!=null&&Object.hasOwnProperty.call(m,"indexed")&&m.indexed!==false)
  w.uint32(24).bool(m.indexed)
  if(m.slotCgroupId!=null&&Object.hasOwnProperty.call(m,"slotCgroupId")&&(typeof m.slotCgroupId==="object"?m.slotCgroupId.low||m.slotCgroupId.high:m.slotCgroupId!==0))
  w.uint32(32).uint64(m.slotCgroupId)
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")&&m.generation!==0)
  w.uint32(40).uint32(m.generation)
  if(m.mountNamespace!=null&&Object.hasOwnProperty.call(m,"mountNamespace")&&m.mountNamespace!==0)
  w.uint32(48).uint32(m.mountNamespace)
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")&&m.policyId!==0)
  w.uint32(56).uint32(m.policyId)
  if(m.learning!=null&&Object.hasOwnProperty.call(m,"learning")&&m.learning!==false)
  w.uint32(64).bool(m.learning)
  if(m.mode!=null&&Object.hasOwnProperty.call(m,"mode")&&m.mode!==0)
  w.uint32(72).int32(m.mode)
  if(m.namespaceIndexed!=null&&Object.hasOwnProperty.call(m,"namespaceIndexed")&&m.namespaceIndexed!==false)
  w.uint32(80).bool(m.namespaceIndexed)
  if(m.further!=null&&m.further.length){
  for(var i=0;i<m.further.length;++i)
  $FurtherSlot.encode(m.further[i],w.uint32(90).fork(),q+1).ldelim()
  }
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$KernelBinding.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $KernelBinding
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.cgroupId=v
  else
  delete m.cgroupId
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.slot=v
  else
  delete m.slot
  continue
  }
  case 3:{
  if(u!==0)
  break
  if(v=r.bool())
  m.indexed=v
  else
  delete m.indexed
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(typeof(v=r.uint64())==="object"?v.low||v.high:v!==0)
  m.slotCgroupId=v
  else
  delete m.slotCgroupId
  continue
  }
  case 5:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.generation=v
  else
  delete m.generation
  continue
  }
  case 6:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.mountNamespace=v
  else
  delete m.mountNamespace
  continue
  }
  case 7:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.policyId=v
  else
  delete m.policyId
  continue
  }
  case 8:{
  if(u!==0)
  break
  if(v=r.bool())
  m.learning=v
  else
  delete m.learning
  continue
  }
  case 9:{
  if(u!==0)
  break
  if(v=r.int32())
  m.mode=v
  else
  delete m.mode
  continue
  }
  case 10:{
  if(u!==0)
  break
  if(v=r.bool())
  m.namespaceIndexed=v
  else
  delete m.namespaceIndexed
  continue
  }
  case 11:
  {
  if(u!==2)
  break
  if(!(m.further&&m.further.length))
  m.further=[]
  m.further.push($FurtherSlot.decode(r,r.size(),undefined,q+1))
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$KernelBinding.fromObject = function (d,q){
  if(d instanceof $KernelBinding)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.KernelBinding: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $KernelBinding
  if(d.cgroupId!=null){
  if(typeof d.cgroupId==="object"?d.cgroupId.low||d.cgroupId.high:Number(d.cgroupId)!==0){
  if(util.Long)
  m.cgroupId=util.Long.fromValue(d.cgroupId,true)
  else if(typeof d.cgroupId==="string")
  m.cgroupId=parseInt(d.cgroupId,10)
  else if(typeof d.cgroupId==="number")
  m.cgroupId=d.cgroupId
  else if(typeof d.cgroupId==="object")
  m.cgroupId=new util.LongBits(d.cgroupId.low>>>0,d.cgroupId.high>>>0).toNumber(true)
  }
  }
  if(d.slot!=null){
  if(Number(d.slot)!==0){
  m.slot=d.slot>>>0
  }
  }
  if(d.indexed!=null){
  if(d.indexed){
  m.indexed=Boolean(d.indexed)
  }
  }
  if(d.slotCgroupId!=null){
  if(typeof d.slotCgroupId==="object"?d.slotCgroupId.low||d.slotCgroupId.high:Number(d.slotCgroupId)!==0){
  if(util.Long)
  m.slotCgroupId=util.Long.fromValue(d.slotCgroupId,true)
  else if(typeof d.slotCgroupId==="string")
  m.slotCgroupId=parseInt(d.slotCgroupId,10)
  else if(typeof d.slotCgroupId==="number")
  m.slotCgroupId=d.slotCgroupId
  else if(typeof d.slotCgroupId==="object")
  m.slotCgroupId=new util.LongBits(d.slotCgroupId.low>>>0,d.slotCgroupId.high>>>0).toNumber(true)
  }
  }
  if(d.generation!=null){
  if(Number(d.generation)!==0){
  m.generation=d.generation>>>0
  }
  }
  if(d.mountNamespace!=null){
  if(Number(d.mountNamespace)!==0){
  m.mountNamespace=d.mountNamespace>>>0
  }
  }
  if(d.policyId!=null){
  if(Number(d.policyId)!==0){
  m.policyId=d.policyId>>>0
  }
  }
  if(d.learning!=null){
  if(d.learning){
  m.learning=Boolean(d.learning)
  }
  }
  if(d.mode!==0&&(typeof d.mode!=="string"||({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[d.mode]!==0)){
  switch(d.mode){
  case"POLICY_MODE_UNSPECIFIED":
  case 0:
  m.mode=0
  break
  case"POLICY_MODE_MONITOR":
  case 1:
  m.mode=1
  break
  case"POLICY_MODE_PROTECT":
  case 2:
  m.mode=2
  break
  default:
  if(typeof d.mode==="number"&&(d.mode|0)===d.mode)
  m.mode=d.mode
  }
  }
  if(d.namespaceIndexed!=null){
  if(d.namespaceIndexed){
  m.namespaceIndexed=Boolean(d.namespaceIndexed)
  }
  }
  if(d.further){
  if(!Array.isArray(d.further))
  throw TypeError(".runtimeenforcer.agent.v1.KernelBinding.further: array expected")
  m.further=Array(d.further.length)
  for(var i=0;i<d.further.length;++i){
  if(!util.isObject(d.further[i]))
  throw TypeError(".runtimeenforcer.agent.v1.KernelBinding.further: object expected")
  m.further[i]=$FurtherSlot.fromObject(d.further[i],q+1)
  }
  }
  return m
};
$KernelBinding.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.further=[]
  }
  if(o.defaults){
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.cgroupId=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.cgroupId=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.slot=0
  d.indexed=false
  if(util.Long){
  var n=new util.Long(0,0,true)
  d.slotCgroupId=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.slotCgroupId=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  d.generation=0
  d.mountNamespace=0
  d.policyId=0
  d.learning=false
  d.mode=o.enums===String?"POLICY_MODE_UNSPECIFIED":0
  d.namespaceIndexed=false
  }
  if(m.cgroupId!=null&&Object.hasOwnProperty.call(m,"cgroupId")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.cgroupId=typeof m.cgroupId==="number"?BigInt(m.cgroupId):util.Long.fromBits(m.cgroupId.low>>>0,m.cgroupId.high>>>0,true).toBigInt()
  else if(typeof m.cgroupId==="number")
  d.cgroupId=o.longs===String?String(m.cgroupId):m.cgroupId
  else
  d.cgroupId=o.longs===String?util.Long.prototype.toString.call(m.cgroupId):o.longs===Number?new util.LongBits(m.cgroupId.low>>>0,m.cgroupId.high>>>0).toNumber(true):m.cgroupId
  }
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")){
  d.slot=m.slot
  }
  if(m.indexed!=null&&Object.hasOwnProperty.call(m,"indexed")){
  d.indexed=m.indexed
  }
  if(m.slotCgroupId!=null&&Object.hasOwnProperty.call(m,"slotCgroupId")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.slotCgroupId=typeof m.slotCgroupId==="number"?BigInt(m.slotCgroupId):util.Long.fromBits(m.slotCgroupId.low>>>0,m.slotCgroupId.high>>>0,true).toBigInt()
  else if(typeof m.slotCgroupId==="number")
  d.slotCgroupId=o.longs===String?String(m.slotCgroupId):m.slotCgroupId
  else
  d.slotCgroupId=o.longs===String?util.Long.prototype.toString.call(m.slotCgroupId):o.longs===Number?new util.LongBits(m.slotCgroupId.low>>>0,m.slotCgroupId.high>>>0).toNumber(true):m.slotCgroupId
  }
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")){
  d.generation=m.generation
  }
  if(m.mountNamespace!=null&&Object.hasOwnProperty.call(m,"mountNamespace")){
  d.mountNamespace=m.mountNamespace
  }
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")){
  d.policyId=m.policyId
  }
  if(m.learning!=null&&Object.hasOwnProperty.call(m,"learning")){
  d.learning=m.learning
  }
  if(m.mode!=null&&Object.hasOwnProperty.call(m,"mode")){
  d.mode=o.enums===String?(({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[m.mode]===undefined?m.mode:({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[m.mode]):m.mode
  }
  if(m.namespaceIndexed!=null&&Object.hasOwnProperty.call(m,"namespaceIndexed")){
  d.namespaceIndexed=m.namespaceIndexed
  }
  if(m.further&&m.further.length){
  d.further=Array(m.further.length)
  for(var j=0;j<m.further.length;++j){
  d.further[j]=$FurtherSlot.toObject(m.further[j],o,q+1)
  }
  }
  return d
};

function $FurtherSlot(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$FurtherSlot.prototype.slot = 0;
$FurtherSlot.prototype.generation = 0;
$FurtherSlot.prototype.policyId = 0;
$FurtherSlot.prototype.mode = 0;
$FurtherSlot.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")&&m.slot!==0)
  w.uint32(8).uint32(m.slot)
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")&&m.generation!==0)
  w.uint32(16).uint32(m.generation)
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")&&m.policyId!==0)
  w.uint32(24).uint32(m.policyId)
  if(m.mode!=null&&Object.hasOwnProperty.call(m,"mode")&&m.mode!==0)
  w.uint32(32).int32(m.mode)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$FurtherSlot.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $FurtherSlot
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.slot=v
  else
  delete m.slot
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.generation=v
  else
  delete m.generation
  continue
  }
  case 3:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.policyId=v
  else
  delete m.policyId
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(v=r.int32())
  m.mode=v
  else
  delete m.mode
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$FurtherSlot.fromObject = function (d,q){
  if(d instanceof $FurtherSlot)
  return d
  if(!util.isObject(d))
  throw TypeError(".runtimeenforcer.agent.v1.FurtherSlot: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $FurtherSlot
  if(d.slot!=null){
  if(Number(d.slot)!==0){
  m.slot=d.slot>>>0
  }
  }
  if(d.generation!=null){
  if(Number(d.generation)!==0){
  m.generation=d.generation>>>0
  }
  }
  if(d.policyId!=null){
  if(Number(d.policyId)!==0){
  m.policyId=d.policyId>>>0
  }
  }
  if(d.mode!==0&&(typeof d.mode!=="string"||({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[d.mode]!==0)){
  switch(d.mode){
  case"POLICY_MODE_UNSPECIFIED":
  case 0:
  m.mode=0
  break
  case"POLICY_MODE_MONITOR":
  case 1:
  m.mode=1
  break
  case"POLICY_MODE_PROTECT":
  case 2:
  m.mode=2
  break
  default:
  if(typeof d.mode==="number"&&(d.mode|0)===d.mode)
  m.mode=d.mode
  }
  }
  return m
};
$FurtherSlot.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.slot=0
  d.generation=0
  d.policyId=0
  d.mode=o.enums===String?"POLICY_MODE_UNSPECIFIED":0
  }
  if(m.slot!=null&&Object.hasOwnProperty.call(m,"slot")){
  d.slot=m.slot
  }
  if(m.generation!=null&&Object.hasOwnProperty.call(m,"generation")){
  d.generation=m.generation
  }
  if(m.policyId!=null&&Object.hasOwnProperty.call(m,"policyId")){
  d.policyId=m.policyId
  }
  if(m.mode!=null&&Object.hasOwnProperty.call(m,"mode")){
  d.mode=o.enums===String?(({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[m.mode]===undefined?m.mode:({ values: {"POLICY_MODE_UNSPECIFIED":0,"POLICY_MODE_MONITOR":1,"POLICY_MODE_PROTECT":2} }).values[m.mode]):m.mode
  }
  return d
};

function $HealthCheckRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$HealthCheckRequest.prototype.service = "";
$HealthCheckRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.service!=null&&Object.hasOwnProperty.call(m,"service")&&m.service!=="")
  w.uint32(10).string(m.service)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$HealthCheckRequest.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $HealthCheckRequest
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==2)
  break
  if((v=r.stringVerify()).length)
  m.service=v
  else
  delete m.service
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$HealthCheckRequest.fromObject = function (d,q){
  if(d instanceof $HealthCheckRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".grpc.health.v1.HealthCheckRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $HealthCheckRequest
  if(d.service!=null){
  if(typeof d.service!=="string"||d.service.length){
  m.service=String(d.service)
  }
  }
  return m
};
$HealthCheckRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.service=""
  }
  if(m.service!=null&&Object.hasOwnProperty.call(m,"service")){
  d.service=m.service
  }
  return d
};

function $HealthCheckResponse(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$HealthCheckResponse.prototype.status = 0;
$HealthCheckResponse.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.status!=null&&Object.hasOwnProperty.call(m,"status")&&m.status!==0)
  w.uint32(8).int32(m.status)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$HealthCheckResponse.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m,v
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $HealthCheckResponse
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 1:{
  if(u!==0)
  break
  if(v=r.int32())
  m.status=v
  else
  delete m.status
  continue
  }
  }
  r.skipType(u,q,t)
  if(!r.discardUnknown){
  util.makeProp(m,"$unknowns",false);
  (m.$unknowns||(m.$unknowns=[])).push(r.raw(s,r.pos))
  }
  }
  if(l!==undefined){
  if(r.pos!==c)
  throw RangeError("index out of range")
  r.len=l
  }
  if(z!==undefined)
  throw Error("missing end group")
  return m
};
$HealthCheckResponse.fromObject = function (d,q){
  if(d instanceof $HealthCheckResponse)
  return d
  if(!util.isObject(d))
  throw TypeError(".grpc.health.v1.HealthCheckResponse: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $HealthCheckResponse
  if(d.status!==0&&(typeof d.status!=="string"||({ values: {"UNKNOWN":0,"SERVING":1,"NOT_SERVING":2,"SERVICE_UNKNOWN":3} }).values[d.status]!==0)){
  switch(d.status){
  case"UNKNOWN":
  case 0:
  m.status=0
  break
  case"SERVING":
  case 1:
  m.status=1
  break
  case"NOT_SERVING":
  case 2:
  m.status=2
  break
  case"SERVICE_UNKNOWN":
  case 3:
  m.status=3
  break
  default:
  if(typeof d.status==="number"&&(d.status|0)===d.status)
  m.status=d.status
  }
  }
  return m
};
$HealthCheckResponse.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.status=o.enums===String?"UNKNOWN":0
  }
  if(m.status!=null&&Object.hasOwnProperty.call(m,"status")){
  d.status=o.enums===String?(({ values: {"UNKNOWN":0,"SERVING":1,"NOT_SERVING":2,"SERVICE_UNKNOWN":3} }).values[m.status]===undefined?m.status:({ values: {"UNKNOWN":0,"SERVING":1,"NOT_SERVING":2,"SERVICE_UNKNOWN":3} }).values[m.status]):m.status
  }
  return d
};

export const MESSAGE_TYPES = {
  'google.protobuf.Timestamp': $Timestamp as MessageType,
  'runtimeenforcer.agent.v1.Cursor': $Cursor as MessageType,
  'runtimeenforcer.agent.v1.WatchRequest': $WatchRequest as MessageType,
  'runtimeenforcer.agent.v1.Report': $Report as MessageType,
  'runtimeenforcer.agent.v1.NodeState': $NodeState as MessageType,
  'runtimeenforcer.agent.v1.PolicyPage': $PolicyPage as MessageType,
  'runtimeenforcer.agent.v1.PolicySummary': $PolicySummary as MessageType,
  'runtimeenforcer.agent.v1.PolicyStatus': $PolicyStatus as MessageType,
  'runtimeenforcer.agent.v1.ViolationPage': $ViolationPage as MessageType,
  'runtimeenforcer.agent.v1.ViolationEntry': $ViolationEntry as MessageType,
  'runtimeenforcer.agent.v1.ViolationRecord': $ViolationRecord as MessageType,
  'runtimeenforcer.agent.v1.ObservationPage': $ObservationPage as MessageType,
  'runtimeenforcer.agent.v1.ObservationEntry': $ObservationEntry as MessageType,
  'runtimeenforcer.agent.v1.Observation': $Observation as MessageType,
  'runtimeenforcer.agent.v1.AcknowledgeRequest': $AcknowledgeRequest as MessageType,
  'runtimeenforcer.agent.v1.AcknowledgeResponse': $AcknowledgeResponse as MessageType,
  'runtimeenforcer.agent.v1.ListPoliciesStatusRequest': $ListPoliciesStatusRequest as MessageType,
  'runtimeenforcer.agent.v1.ListPoliciesStatusResponse': $ListPoliciesStatusResponse as MessageType,
  'runtimeenforcer.agent.v1.ListPodsRequest': $ListPodsRequest as MessageType,
  'runtimeenforcer.agent.v1.ListPodsResponse': $ListPodsResponse as MessageType,
  'runtimeenforcer.agent.v1.PodView': $PodView as MessageType,
  'runtimeenforcer.agent.v1.PodMeta': $PodMeta as MessageType,
  'runtimeenforcer.agent.v1.ContainerMeta': $ContainerMeta as MessageType,
  'runtimeenforcer.agent.v1.BoundPolicy': $BoundPolicy as MessageType,
  'runtimeenforcer.agent.v1.ListBindingsRequest': $ListBindingsRequest as MessageType,
  'runtimeenforcer.agent.v1.ListBindingsResponse': $ListBindingsResponse as MessageType,
  'runtimeenforcer.agent.v1.KernelBinding': $KernelBinding as MessageType,
  'runtimeenforcer.agent.v1.FurtherSlot': $FurtherSlot as MessageType,
  'grpc.health.v1.HealthCheckRequest': $HealthCheckRequest as MessageType,
  'grpc.health.v1.HealthCheckResponse': $HealthCheckResponse as MessageType,
};
