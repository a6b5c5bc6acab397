// Generated from proto/ttrpc.proto and proto/nri.proto by agent/src/nri/generate.ts.
// @ts-nocheck
import protobuf from 'protobufjs/minimal.js';

const { Reader, Writer, util } = protobuf;
type MessageType = Pick<import('protobufjs').Type, 'encode' | 'decode' | 'fromObject' | 'toObject'>;

function $Request(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Request.prototype.service = "";
$Request.prototype.method = "";
$Request.prototype.payload = util.newBuffer([]);
$Request.prototype.timeoutNano = util.Long.fromNumber(0, false);
$Request.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.service!=null&&Object.hasOwnProperty.call(m,"service")&&m.service!=="")
  w.uint32(10).string(m.service)
  if(m.method!=null&&Object.hasOwnProperty.call(m,"method")&&m.method!=="")
  w.uint32(18).string(m.method)
  if(m.payload!=null&&Object.hasOwnProperty.call(m,"payload")&&m.payload.length)
  w.uint32(26).bytes(m.payload)
  if(m.timeoutNano!=null&&Object.hasOwnProperty.call(m,"timeoutNano")&&(typeof m.timeoutNano==="object"?m.timeoutNano.low||m.timeoutNano.high:m.timeoutNano!==0))
  w.uint32(32).int64(m.timeoutNano)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Request.decode = function (r,l,z,q,g){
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
  m=g||new $Request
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
  if((v=r.string()).length)
  m.service=v
  else
  delete m.service
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.method=v
  else
  delete m.method
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.bytes()).length)
  m.payload=v
  else
  delete m.payload
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(typeof(v=r.int64())==="object"?v.low||v.high:v!==0)
  m.timeoutNano=v
  else
  delete m.timeoutNano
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
$Request.fromObject = function (d,q){
  if(d instanceof $Request)
  return d
  if(!util.isObject(d))
  throw TypeError(".ttrpc.Request: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Request
  if(d.service!=null){
  if(typeof d.service!=="string"||d.service.length){
  m.service=String(d.service)
  }
  }
  if(d.method!=null){
  if(typeof d.method!=="string"||d.method.length){
  m.method=String(d.method)
  }
  }
  if(d.payload!=null){
  if(d.payload.length){
  if(typeof d.payload==="string")
  util.base64.decode(d.payload,m.payload=util.newBuffer(util.base64.length(d.payload)),0)
  else if(d.payload.length>=0)
  m.payload=d.payload
  }
  }
  if(d.timeoutNano!=null){
  if(typeof d.timeoutNano==="object"?d.timeoutNano.low||d.timeoutNano.high:Number(d.timeoutNano)!==0){
  if(util.Long)
  m.timeoutNano=util.Long.fromValue(d.timeoutNano,false)
  else if(typeof d.timeoutNano==="string")
  m.timeoutNano=parseInt(d.timeoutNano,10)
  else if(typeof d.timeoutNano==="number")
  m.timeoutNano=d.timeoutNano
  else if(typeof d.timeoutNano==="object")
  m.timeoutNano=new util.LongBits(d.timeoutNano.low>>>0,d.timeoutNano.high>>>0).toNumber()
  }
  }
  return m
};
$Request.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.service=""
  d.method=""
  if(o.bytes===String)d.payload=""
  else{
  d.payload=[]
  if(o.bytes!==Array)d.payload=util.newBuffer(d.payload)
  }
  if(util.Long){
  var n=new util.Long(0,0,false)
  d.timeoutNano=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.timeoutNano=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  }
  if(m.service!=null&&Object.hasOwnProperty.call(m,"service")){
  d.service=m.service
  }
  if(m.method!=null&&Object.hasOwnProperty.call(m,"method")){
  d.method=m.method
  }
  if(m.payload!=null&&Object.hasOwnProperty.call(m,"payload")){
  d.payload=o.bytes===String?util.base64.encode(m.payload,0,m.payload.length):o.bytes===Array?Array.prototype.slice.call(m.payload):m.payload
  }
  if(m.timeoutNano!=null&&Object.hasOwnProperty.call(m,"timeoutNano")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.timeoutNano=typeof m.timeoutNano==="number"?BigInt(m.timeoutNano):util.Long.fromBits(m.timeoutNano.low>>>0,m.timeoutNano.high>>>0,false).toBigInt()
  else if(typeof m.timeoutNano==="number")
  d.timeoutNano=o.longs===String?String(m.timeoutNano):m.timeoutNano
  else
  d.timeoutNano=o.longs===String?util.Long.prototype.toString.call(m.timeoutNano):o.longs===Number?new util.LongBits(m.timeoutNano.low>>>0,m.timeoutNano.high>>>0).toNumber():m.timeoutNano
  }
  return d
};

function $Status(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Status.prototype.code = 0;
$Status.prototype.message = "";
$Status.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.code!=null&&Object.hasOwnProperty.call(m,"code")&&m.code!==0)
  w.uint32(8).int32(m.code)
  if(m.message!=null&&Object.hasOwnProperty.call(m,"message")&&m.message!=="")
  w.uint32(18).string(m.message)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Status.decode = function (r,l,z,q,g){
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
  m=g||new $Status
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
  m.code=v
  else
  delete m.code
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.message=v
  else
  delete m.message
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
$Status.fromObject = function (d,q){
  if(d instanceof $Status)
  return d
  if(!util.isObject(d))
  throw TypeError(".ttrpc.Status: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Status
  if(d.code!=null){
  if(Number(d.code)!==0){
  m.code=d.code|0
  }
  }
  if(d.message!=null){
  if(typeof d.message!=="string"||d.message.length){
  m.message=String(d.message)
  }
  }
  return m
};
$Status.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.code=0
  d.message=""
  }
  if(m.code!=null&&Object.hasOwnProperty.call(m,"code")){
  d.code=m.code
  }
  if(m.message!=null&&Object.hasOwnProperty.call(m,"message")){
  d.message=m.message
  }
  return d
};

function $Response(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Response.prototype.status = null;
$Response.prototype.payload = util.newBuffer([]);
$Response.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.status!=null&&Object.hasOwnProperty.call(m,"status"))
  $Status.encode(m.status,w.uint32(10).fork(),q+1).ldelim()
  if(m.payload!=null&&Object.hasOwnProperty.call(m,"payload")&&m.payload.length)
  w.uint32(18).bytes(m.payload)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Response.decode = function (r,l,z,q,g){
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
  m=g||new $Response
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
  m.status=$Status.decode(r,r.size(),undefined,q+1,m.status)
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.bytes()).length)
  m.payload=v
  else
  delete m.payload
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
$Response.fromObject = function (d,q){
  if(d instanceof $Response)
  return d
  if(!util.isObject(d))
  throw TypeError(".ttrpc.Response: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Response
  if(d.status!=null){
  if(!util.isObject(d.status))
  throw TypeError(".ttrpc.Response.status: object expected")
  m.status=$Status.fromObject(d.status,q+1)
  }
  if(d.payload!=null){
  if(d.payload.length){
  if(typeof d.payload==="string")
  util.base64.decode(d.payload,m.payload=util.newBuffer(util.base64.length(d.payload)),0)
  else if(d.payload.length>=0)
  m.payload=d.payload
  }
  }
  return m
};
$Response.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.status=null
  if(o.bytes===String)d.payload=""
  else{
  d.payload=[]
  if(o.bytes!==Array)d.payload=util.newBuffer(d.payload)
  }
  }
  if(m.status!=null&&Object.hasOwnProperty.call(m,"status")){
  d.status=$Status.toObject(m.status,o,q+1)
  }
  if(m.payload!=null&&Object.hasOwnProperty.call(m,"payload")){
  d.payload=o.bytes===String?util.base64.encode(m.payload,0,m.payload.length):o.bytes===Array?Array.prototype.slice.call(m.payload):m.payload
  }
  return d
};

function $Empty(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Empty.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Empty.decode = function (r,l,z,q,g){
  if(!(r instanceof Reader))
  r=Reader.create(r)
  if(q===undefined)q=0
  if(q>Reader.recursionLimit)
  throw Error("max depth exceeded")
  var c,m
  if(l===undefined)
  c=r.len
  else{
  c=r.pos+l
  if(c>r.len)
  throw RangeError("index out of range")
  l=r.len
  r.len=c
  }
  m=g||new $Empty
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  r.skipType(t&7,q,t)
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
$Empty.fromObject = function (d,q){
  if(d instanceof $Empty)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.Empty: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  return new $Empty
};
$Empty.toObject = function (){
  return {}
};

function $RegisterPluginRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$RegisterPluginRequest.prototype.pluginName = "";
$RegisterPluginRequest.prototype.pluginIdx = "";
$RegisterPluginRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pluginName!=null&&Object.hasOwnProperty.call(m,"pluginName")&&m.pluginName!=="")
  w.uint32(10).string(m.pluginName)
  if(m.pluginIdx!=null&&Object.hasOwnProperty.call(m,"pluginIdx")&&m.pluginIdx!=="")
  w.uint32(18).string(m.pluginIdx)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$RegisterPluginRequest.decode = function (r,l,z,q,g){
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
  m=g||new $RegisterPluginRequest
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
  if((v=r.string()).length)
  m.pluginName=v
  else
  delete m.pluginName
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.pluginIdx=v
  else
  delete m.pluginIdx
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
$RegisterPluginRequest.fromObject = function (d,q){
  if(d instanceof $RegisterPluginRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.RegisterPluginRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $RegisterPluginRequest
  if(d.pluginName!=null){
  if(typeof d.pluginName!=="string"||d.pluginName.length){
  m.pluginName=String(d.pluginName)
  }
  }
  if(d.pluginIdx!=null){
  if(typeof d.pluginIdx!=="string"||d.pluginIdx.length){
  m.pluginIdx=String(d.pluginIdx)
  }
  }
  return m
};
$RegisterPluginRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pluginName=""
  d.pluginIdx=""
  }
  if(m.pluginName!=null&&Object.hasOwnProperty.call(m,"pluginName")){
  d.pluginName=m.pluginName
  }
  if(m.pluginIdx!=null&&Object.hasOwnProperty.call(m,"pluginIdx")){
  d.pluginIdx=m.pluginIdx
  }
  return d
};

function $ConfigureRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ConfigureRequest.prototype.runtimeName = "";
$ConfigureRequest.prototype.runtimeVersion = "";
$ConfigureRequest.prototype.registrationTimeout = util.Long.fromNumber(0, false);
$ConfigureRequest.prototype.requestTimeout = util.Long.fromNumber(0, false);
$ConfigureRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.runtimeName!=null&&Object.hasOwnProperty.call(m,"runtimeName")&&m.runtimeName!=="")
  w.uint32(18).string(m.runtimeName)
  if(m.runtimeVersion!=null&&Object.hasOwnProperty.call(m,"runtimeVersion")&&m.runtimeVersion!=="")
  w.uint32(26).string(m.runtimeVersion)
  if(m.registrationTimeout!=null&&Object.hasOwnProperty.call(m,"registrationTimeout")&&(typeof m.registrationTimeout==="object"?m.registrationTimeout.low||m.registrationTimeout.high:m.registrationTimeout!==0))
  w.uint32(32).int64(m.registrationTimeout)
  if(m.requestTimeout!=null&&Object.hasOwnProperty.call(m,"requestTimeout")&&(typeof m.requestTimeout==="object"?m.requestTimeout.low||m.requestTimeout.high:m.requestTimeout!==0))
  w.uint32(40).int64(m.requestTimeout)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ConfigureRequest.decode = function (r,l,z,q,g){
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
  m=g||new $ConfigureRequest
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 2:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.runtimeName=v
  else
  delete m.runtimeName
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.runtimeVersion=v
  else
  delete m.runtimeVersion
  continue
  }
  case 4:{
  if(u!==0)
  break
  if(typeof(v=r.int64())==="object"?v.low||v.high:v!==0)
  m.registrationTimeout=v
  else
  delete m.registrationTimeout
  continue
  }
  case 5:{
  if(u!==0)
  break
  if(typeof(v=r.int64())==="object"?v.low||v.high:v!==0)
  m.requestTimeout=v
  else
  delete m.requestTimeout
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
$ConfigureRequest.fromObject = function (d,q){
  if(d instanceof $ConfigureRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.ConfigureRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ConfigureRequest
  if(d.runtimeName!=null){
  if(typeof d.runtimeName!=="string"||d.runtimeName.length){
  m.runtimeName=String(d.runtimeName)
  }
  }
  if(d.runtimeVersion!=null){
  if(typeof d.runtimeVersion!=="string"||d.runtimeVersion.length){
  m.runtimeVersion=String(d.runtimeVersion)
  }
  }
  if(d.registrationTimeout!=null){
  if(typeof d.registrationTimeout==="object"?d.registrationTimeout.low||d.registrationTimeout.high:Number(d.registrationTimeout)!==0){
  if(util.Long)
  m.registrationTimeout=util.Long.fromValue(d.registrationTimeout,false)
  else if(typeof d.registrationTimeout==="string")
  m.registrationTimeout=parseInt(d.registrationTimeout,10)
  else if(typeof d.registrationTimeout==="number")
  m.registrationTimeout=d.registrationTimeout
  else if(typeof d.registrationTimeout==="object")
  m.registrationTimeout=new util.LongBits(d.registrationTimeout.low>>>0,d.registrationTimeout.high>>>0).toNumber()
  }
  }
  if(d.requestTimeout!=null){
  if(typeof d.requestTimeout==="object"?d.requestTimeout.low||d.requestTimeout.high:Number(d.requestTimeout)!==0){
  if(util.Long)
  m.requestTimeout=util.Long.fromValue(d.requestTimeout,false)
  else if(typeof d.requestTimeout==="string")
  m.requestTimeout=parseInt(d.requestTimeout,10)
  else if(typeof d.requestTimeout==="number")
  m.requestTimeout=d.requestTimeout
  else if(typeof d.requestTimeout==="object")
  m.requestTimeout=new util.LongBits(d.requestTimeout.low>>>0,d.requestTimeout.high>>>0).toNumber()
  }
  }
  return m
};
$ConfigureRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.runtimeName=""
  d.runtimeVersion=""
  if(util.Long){
  var n=new util.Long(0,0,false)
  d.registrationTimeout=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.registrationTimeout=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  if(util.Long){
  var n=new util.Long(0,0,false)
  d.requestTimeout=o.longs===String?n.toString():o.longs===Number?n.toNumber():typeof BigInt!=="undefined"&&o.longs===BigInt?n.toBigInt():n
  }else
  d.requestTimeout=o.longs===String?"0":typeof BigInt!=="undefined"&&o.longs===BigInt?BigInt("0"):0
  }
  if(m.runtimeName!=null&&Object.hasOwnProperty.call(m,"runtimeName")){
  d.runtimeName=m.runtimeName
  }
  if(m.runtimeVersion!=null&&Object.hasOwnProperty.call(m,"runtimeVersion")){
  d.runtimeVersion=m.runtimeVersion
  }
  if(m.registrationTimeout!=null&&Object.hasOwnProperty.call(m,"registrationTimeout")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.registrationTimeout=typeof m.registrationTimeout==="number"?BigInt(m.registrationTimeout):util.Long.fromBits(m.registrationTimeout.low>>>0,m.registrationTimeout.high>>>0,false).toBigInt()
  else if(typeof m.registrationTimeout==="number")
  d.registrationTimeout=o.longs===String?String(m.registrationTimeout):m.registrationTimeout
  else
  d.registrationTimeout=o.longs===String?util.Long.prototype.toString.call(m.registrationTimeout):o.longs===Number?new util.LongBits(m.registrationTimeout.low>>>0,m.registrationTimeout.high>>>0).toNumber():m.registrationTimeout
  }
  if(m.requestTimeout!=null&&Object.hasOwnProperty.call(m,"requestTimeout")){
  if(typeof BigInt!=="undefined"&&o.longs===BigInt)
  d.requestTimeout=typeof m.requestTimeout==="number"?BigInt(m.requestTimeout):util.Long.fromBits(m.requestTimeout.low>>>0,m.requestTimeout.high>>>0,false).toBigInt()
  else if(typeof m.requestTimeout==="number")
  d.requestTimeout=o.longs===String?String(m.requestTimeout):m.requestTimeout
  else
  d.requestTimeout=o.longs===String?util.Long.prototype.toString.call(m.requestTimeout):o.longs===Number?new util.LongBits(m.requestTimeout.low>>>0,m.requestTimeout.high>>>0).toNumber():m.requestTimeout
  }
  return d
};

function $ConfigureResponse(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$ConfigureResponse.prototype.events = 0;
$ConfigureResponse.prototype.failurePolicy = null;
$ConfigureResponse.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.events!=null&&Object.hasOwnProperty.call(m,"events")&&m.events!==0)
  w.uint32(16).int32(m.events)
  if(m.failurePolicy!=null&&Object.hasOwnProperty.call(m,"failurePolicy"))
  $FailurePolicy.encode(m.failurePolicy,w.uint32(26).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$ConfigureResponse.decode = function (r,l,z,q,g){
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
  m=g||new $ConfigureResponse
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 2:{
  if(u!==0)
  break
  if(v=r.int32())
  m.events=v
  else
  delete m.events
  continue
  }
  case 3:{
  if(u!==2)
  break
  m.failurePolicy=$FailurePolicy.decode(r,r.size(),undefined,q+1,m.failurePolicy)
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
$ConfigureResponse.fromObject = function (d,q){
  if(d instanceof $ConfigureResponse)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.ConfigureResponse: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $ConfigureResponse
  if(d.events!=null){
  if(Number(d.events)!==0){
  m.events=d.events|0
  }
  }
  if(d.failurePolicy!=null){
  if(!util.isObject(d.failurePolicy))
  throw TypeError(".nri.pkg.api.v1alpha1.ConfigureResponse.failurePolicy: object expected")
  m.failurePolicy=$FailurePolicy.fromObject(d.failurePolicy,q+1)
  }
  return m
};
$ConfigureResponse.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.events=0
  d.failurePolicy=null
  }
  if(m.events!=null&&Object.hasOwnProperty.call(m,"events")){
  d.events=m.events
  }
  if(m.failurePolicy!=null&&Object.hasOwnProperty.call(m,"failurePolicy")){
  d.failurePolicy=$FailurePolicy.toObject(m.failurePolicy,o,q+1)
  }
  return d
};

function $FailurePolicy(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$FailurePolicy.prototype.failRequest = false;
$FailurePolicy.prototype.keepConnected = false;
$FailurePolicy.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.failRequest!=null&&Object.hasOwnProperty.call(m,"failRequest")&&m.failRequest!==false)
  w.uint32(8).bool(m.failRequest)
  if(m.keepConnected!=null&&Object.hasOwnProperty.call(m,"keepConnected")&&m.keepConnected!==false)
  w.uint32(16).bool(m.keepConnected)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$FailurePolicy.decode = function (r,l,z,q,g){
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
  m=g||new $FailurePolicy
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
  m.failRequest=v
  else
  delete m.failRequest
  continue
  }
  case 2:{
  if(u!==0)
  break
  if(v=r.bool())
  m.keepConnected=v
  else
  delete m.keepConnected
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
$FailurePolicy.fromObject = function (d,q){
  if(d instanceof $FailurePolicy)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.FailurePolicy: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $FailurePolicy
  if(d.failRequest!=null){
  if(d.failRequest){
  m.failRequest=Boolean(d.failRequest)
  }
  }
  if(d.keepConnected!=null){
  if(d.keepConnected){
  m.keepConnected=Boolean(d.keepConnected)
  }
  }
  return m
};
$FailurePolicy.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.failRequest=false
  d.keepConnected=false
  }
  if(m.failRequest!=null&&Object.hasOwnProperty.call(m,"failRequest")){
  d.failRequest=m.failRequest
  }
  if(m.keepConnected!=null&&Object.hasOwnProperty.call(m,"keepConnected")){
  d.keepConnected=m.keepConnected
  }
  return d
};

function $SynchronizeRequest(p){
  this.pods=[]
  this.containers=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$SynchronizeRequest.prototype.pods = util.emptyArray;
$SynchronizeRequest.prototype.containers = util.emptyArray;
$SynchronizeRequest.prototype.more = false;
$SynchronizeRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pods!=null&&m.pods.length){
  for(var i=0;i<m.pods.length;++i)
  $PodSandbox.encode(m.pods[i],w.uint32(10).fork(),q+1).ldelim()
  }
  if(m.containers!=null&&m.containers.length){
  for(var i=0;i<m.containers.length;++i)
  $Container.encode(m.containers[i],w.uint32(18).fork(),q+1).ldelim()
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")&&m.more!==false)
  w.uint32(24).bool(m.more)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$SynchronizeRequest.decode = function (r,l,z,q,g){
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
  m=g||new $SynchronizeRequest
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
  m.pods.push($PodSandbox.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 2:
  {
  if(u!==2)
  break
  if(!(m.containers&&m.containers.length))
  m.containers=[]
  m.containers.push($Container.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 3:{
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
$SynchronizeRequest.fromObject = function (d,q){
  if(d instanceof $SynchronizeRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.SynchronizeRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $SynchronizeRequest
  if(d.pods){
  if(!Array.isArray(d.pods))
  throw TypeError(".nri.pkg.api.v1alpha1.SynchronizeRequest.pods: array expected")
  m.pods=Array(d.pods.length)
  for(var i=0;i<d.pods.length;++i){
  if(!util.isObject(d.pods[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.SynchronizeRequest.pods: object expected")
  m.pods[i]=$PodSandbox.fromObject(d.pods[i],q+1)
  }
  }
  if(d.containers){
  if(!Array.isArray(d.containers))
  throw TypeError(".nri.pkg.api.v1alpha1.SynchronizeRequest.containers: array expected")
  m.containers=Array(d.containers.length)
  for(var i=0;i<d.containers.length;++i){
  if(!util.isObject(d.containers[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.SynchronizeRequest.containers: object expected")
  m.containers[i]=$Container.fromObject(d.containers[i],q+1)
  }
  }
  if(d.more!=null){
  if(d.more){
  m.more=Boolean(d.more)
  }
  }
  return m
};
$SynchronizeRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.pods=[]
  d.containers=[]
  }
  if(o.defaults){
  d.more=false
  }
  if(m.pods&&m.pods.length){
  d.pods=Array(m.pods.length)
  for(var j=0;j<m.pods.length;++j){
  d.pods[j]=$PodSandbox.toObject(m.pods[j],o,q+1)
  }
  }
  if(m.containers&&m.containers.length){
  d.containers=Array(m.containers.length)
  for(var j=0;j<m.containers.length;++j){
  d.containers[j]=$Container.toObject(m.containers[j],o,q+1)
  }
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")){
  d.more=m.more
  }
  return d
};

function $SynchronizeResponse(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$SynchronizeResponse.prototype.more = false;
$SynchronizeResponse.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")&&m.more!==false)
  w.uint32(16).bool(m.more)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$SynchronizeResponse.decode = function (r,l,z,q,g){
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
  m=g||new $SynchronizeResponse
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 2:{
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
$SynchronizeResponse.fromObject = function (d,q){
  if(d instanceof $SynchronizeResponse)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.SynchronizeResponse: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $SynchronizeResponse
  if(d.more!=null){
  if(d.more){
  m.more=Boolean(d.more)
  }
  }
  return m
};
$SynchronizeResponse.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.more=false
  }
  if(m.more!=null&&Object.hasOwnProperty.call(m,"more")){
  d.more=m.more
  }
  return d
};

function $StateChangeEvent(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$StateChangeEvent.prototype.event = 0;
$StateChangeEvent.prototype.pod = null;
$StateChangeEvent.prototype.container = null;
$StateChangeEvent.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.event!=null&&Object.hasOwnProperty.call(m,"event")&&m.event!==0)
  w.uint32(8).int32(m.event)
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod"))
  $PodSandbox.encode(m.pod,w.uint32(18).fork(),q+1).ldelim()
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container"))
  $Container.encode(m.container,w.uint32(26).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$StateChangeEvent.decode = function (r,l,z,q,g){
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
  m=g||new $StateChangeEvent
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
  m.event=v
  else
  delete m.event
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.pod=$PodSandbox.decode(r,r.size(),undefined,q+1,m.pod)
  continue
  }
  case 3:{
  if(u!==2)
  break
  m.container=$Container.decode(r,r.size(),undefined,q+1,m.container)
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
$StateChangeEvent.fromObject = function (d,q){
  if(d instanceof $StateChangeEvent)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.StateChangeEvent: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $StateChangeEvent
  if(d.event!==0&&(typeof d.event!=="string"||({ values: {"UNKNOWN":0,"RUN_POD_SANDBOX":1,"CREATE_CONTAINER":4,"START_CONTAINER":6,"STOP_CONTAINER":10,"REMOVE_CONTAINER":11} }).values[d.event]!==0)){
  switch(d.event){
  case"UNKNOWN":
  case 0:
  m.event=0
  break
  case"RUN_POD_SANDBOX":
  case 1:
  m.event=1
  break
  case"CREATE_CONTAINER":
  case 4:
  m.event=4
  break
  case"START_CONTAINER":
  case 6:
  m.event=6
  break
  case"STOP_CONTAINER":
  case 10:
  m.event=10
  break
  case"REMOVE_CONTAINER":
  case 11:
  m.event=11
  break
  default:
  if(typeof d.event==="number"&&(d.event|0)===d.event)
  m.event=d.event
  }
  }
  if(d.pod!=null){
  if(!util.isObject(d.pod))
  throw TypeError(".nri.pkg.api.v1alpha1.StateChangeEvent.pod: object expected")
  m.pod=$PodSandbox.fromObject(d.pod,q+1)
  }
  if(d.container!=null){
  if(!util.isObject(d.container))
  throw TypeError(".nri.pkg.api.v1alpha1.StateChangeEvent.container: object expected")
  m.container=$Container.fromObject(d.container,q+1)
  }
  return m
};
$StateChangeEvent.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.event=o.enums===String?"UNKNOWN":0
  d.pod=null
  d.container=null
  }
  if(m.event!=null&&Object.hasOwnProperty.call(m,"event")){
  d.event=o.enums===String?(({ values: {"UNKNOWN":0,"RUN_POD_SANDBOX":1,"CREATE_CONTAINER":4,"START_CONTAINER":6,"STOP_CONTAINER":10,"REMOVE_CONTAINER":11} }).values[m.event]===undefined?m.event:({ values: {"UNKNOWN":0,"RUN_POD_SANDBOX":1,"CREATE_CONTAINER":4,"START_CONTAINER":6,"STOP_CONTAINER":10,"REMOVE_CONTAINER":11} }).values[m.event]):m.event
  }
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod")){
  d.pod=$PodSandbox.toObject(m.pod,o,q+1)
  }
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container")){
  d.container=$Container.toObject(m.container,o,q+1)
  }
  return d
};

function $RunPodSandboxRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$RunPodSandboxRequest.prototype.pod = null;
$RunPodSandboxRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod"))
  $PodSandbox.encode(m.pod,w.uint32(10).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$RunPodSandboxRequest.decode = function (r,l,z,q,g){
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
  m=g||new $RunPodSandboxRequest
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
  m.pod=$PodSandbox.decode(r,r.size(),undefined,q+1,m.pod)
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
$RunPodSandboxRequest.fromObject = function (d,q){
  if(d instanceof $RunPodSandboxRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.RunPodSandboxRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $RunPodSandboxRequest
  if(d.pod!=null){
  if(!util.isObject(d.pod))
  throw TypeError(".nri.pkg.api.v1alpha1.RunPodSandboxRequest.pod: object expected")
  m.pod=$PodSandbox.fromObject(d.pod,q+1)
  }
  return m
};
$RunPodSandboxRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pod=null
  }
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod")){
  d.pod=$PodSandbox.toObject(m.pod,o,q+1)
  }
  return d
};

function $CreateContainerRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$CreateContainerRequest.prototype.pod = null;
$CreateContainerRequest.prototype.container = null;
$CreateContainerRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod"))
  $PodSandbox.encode(m.pod,w.uint32(10).fork(),q+1).ldelim()
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container"))
  $Container.encode(m.container,w.uint32(18).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$CreateContainerRequest.decode = function (r,l,z,q,g){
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
  m=g||new $CreateContainerRequest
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
  m.pod=$PodSandbox.decode(r,r.size(),undefined,q+1,m.pod)
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.container=$Container.decode(r,r.size(),undefined,q+1,m.container)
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
$CreateContainerRequest.fromObject = function (d,q){
  if(d instanceof $CreateContainerRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.CreateContainerRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $CreateContainerRequest
  if(d.pod!=null){
  if(!util.isObject(d.pod))
  throw TypeError(".nri.pkg.api.v1alpha1.CreateContainerRequest.pod: object expected")
  m.pod=$PodSandbox.fromObject(d.pod,q+1)
  }
  if(d.container!=null){
  if(!util.isObject(d.container))
  throw TypeError(".nri.pkg.api.v1alpha1.CreateContainerRequest.container: object expected")
  m.container=$Container.fromObject(d.container,q+1)
  }
  return m
};
$CreateContainerRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pod=null
  d.container=null
  }
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod")){
  d.pod=$PodSandbox.toObject(m.pod,o,q+1)
  }
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container")){
  d.container=$Container.toObject(m.container,o,q+1)
  }
  return d
};

function $StartContainerRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$StartContainerRequest.prototype.pod = null;
$StartContainerRequest.prototype.container = null;
$StartContainerRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod"))
  $PodSandbox.encode(m.pod,w.uint32(10).fork(),q+1).ldelim()
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container"))
  $Container.encode(m.container,w.uint32(18).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$StartContainerRequest.decode = function (r,l,z,q,g){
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
  m=g||new $StartContainerRequest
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
  m.pod=$PodSandbox.decode(r,r.size(),undefined,q+1,m.pod)
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.container=$Container.decode(r,r.size(),undefined,q+1,m.container)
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
$StartContainerRequest.fromObject = function (d,q){
  if(d instanceof $StartContainerRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.StartContainerRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $StartContainerRequest
  if(d.pod!=null){
  if(!util.isObject(d.pod))
  throw TypeError(".nri.pkg.api.v1alpha1.StartContainerRequest.pod: object expected")
  m.pod=$PodSandbox.fromObject(d.pod,q+1)
  }
  if(d.container!=null){
  if(!util.isObject(d.container))
  throw TypeError(".nri.pkg.api.v1alpha1.StartContainerRequest.container: object expected")
  m.container=$Container.fromObject(d.container,q+1)
  }
  return m
};
$StartContainerRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pod=null
  d.container=null
  }
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod")){
  d.pod=$PodSandbox.toObject(m.pod,o,q+1)
  }
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container")){
  d.container=$Container.toObject(m.container,o,q+1)
  }
  return d
};

function $StopContainerRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$StopContainerRequest.prototype.pod = null;
$StopContainerRequest.prototype.container = null;
$StopContainerRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod"))
  $PodSandbox.encode(m.pod,w.uint32(10).fork(),q+1).ldelim()
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container"))
  $Container.encode(m.container,w.uint32(18).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$StopContainerRequest.decode = function (r,l,z,q,g){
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
  m=g||new $StopContainerRequest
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
  m.pod=$PodSandbox.decode(r,r.size(),undefined,q+1,m.pod)
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.container=$Container.decode(r,r.size(),undefined,q+1,m.container)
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
$StopContainerRequest.fromObject = function (d,q){
  if(d instanceof $StopContainerRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.StopContainerRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $StopContainerRequest
  if(d.pod!=null){
  if(!util.isObject(d.pod))
  throw TypeError(".nri.pkg.api.v1alpha1.StopContainerRequest.pod: object expected")
  m.pod=$PodSandbox.fromObject(d.pod,q+1)
  }
  if(d.container!=null){
  if(!util.isObject(d.container))
  throw TypeError(".nri.pkg.api.v1alpha1.StopContainerRequest.container: object expected")
  m.container=$Container.fromObject(d.container,q+1)
  }
  return m
};
$StopContainerRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pod=null
  d.container=null
  }
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod")){
  d.pod=$PodSandbox.toObject(m.pod,o,q+1)
  }
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container")){
  d.container=$Container.toObject(m.container,o,q+1)
  }
  return d
};

function $RemoveContainerRequest(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$RemoveContainerRequest.prototype.pod = null;
$RemoveContainerRequest.prototype.container = null;
$RemoveContainerRequest.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod"))
  $PodSandbox.encode(m.pod,w.uint32(10).fork(),q+1).ldelim()
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container"))
  $Container.encode(m.container,w.uint32(18).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$RemoveContainerRequest.decode = function (r,l,z,q,g){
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
  m=g||new $RemoveContainerRequest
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
  m.pod=$PodSandbox.decode(r,r.size(),undefined,q+1,m.pod)
  continue
  }
  case 2:{
  if(u!==2)
  break
  m.container=$Container.decode(r,r.size(),undefined,q+1,m.container)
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
$RemoveContainerRequest.fromObject = function (d,q){
  if(d instanceof $RemoveContainerRequest)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.RemoveContainerRequest: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $RemoveContainerRequest
  if(d.pod!=null){
  if(!util.isObject(d.pod))
  throw TypeError(".nri.pkg.api.v1alpha1.RemoveContainerRequest.pod: object expected")
  m.pod=$PodSandbox.fromObject(d.pod,q+1)
  }
  if(d.container!=null){
  if(!util.isObject(d.container))
  throw TypeError(".nri.pkg.api.v1alpha1.RemoveContainerRequest.container: object expected")
  m.container=$Container.fromObject(d.container,q+1)
  }
  return m
};
$RemoveContainerRequest.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.pod=null
  d.container=null
  }
  if(m.pod!=null&&Object.hasOwnProperty.call(m,"pod")){
  d.pod=$PodSandbox.toObject(m.pod,o,q+1)
  }
  if(m.container!=null&&Object.hasOwnProperty.call(m,"container")){
  d.container=$Container.toObject(m.container,o,q+1)
  }
  return d
};

function $Entry(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Entry.prototype.key = "";
$Entry.prototype.value = "";
$Entry.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.key!=null&&Object.hasOwnProperty.call(m,"key")&&m.key!=="")
  w.uint32(10).string(m.key)
  if(m.value!=null&&Object.hasOwnProperty.call(m,"value")&&m.value!=="")
  w.uint32(18).string(m.value)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Entry.decode = function (r,l,z,q,g){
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
  m=g||new $Entry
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
  if((v=r.string()).length)
  m.key=v
  else
  delete m.key
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.value=v
  else
  delete m.value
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
$Entry.fromObject = function (d,q){
  if(d instanceof $Entry)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.Entry: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Entry
  if(d.key!=null){
  if(typeof d.key!=="string"||d.key.length){
  m.key=String(d.key)
  }
  }
  if(d.value!=null){
  if(typeof d.value!=="string"||d.value.length){
  m.value=String(d.value)
  }
  }
  return m
};
$Entry.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.key=""
  d.value=""
  }
  if(m.key!=null&&Object.hasOwnProperty.call(m,"key")){
  d.key=m.key
  }
  if(m.value!=null&&Object.hasOwnProperty.call(m,"value")){
  d.value=m.value
  }
  return d
};

function $PodSandbox(p){
  this.labels=[]
  this.annotations=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$PodSandbox.prototype.id = "";
$PodSandbox.prototype.name = "";
$PodSandbox.prototype.uid = "";
$PodSandbox.prototype.namespace = "";
$PodSandbox.prototype.labels = util.emptyArray;
$PodSandbox.prototype.annotations = util.emptyArray;
$PodSandbox.prototype.runtimeHandler = "";
$PodSandbox.prototype.linux = null;
$PodSandbox.prototype.pid = 0;
$PodSandbox.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")&&m.id!=="")
  w.uint32(10).string(m.id)
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")&&m.name!=="")
  w.uint32(18).string(m.name)
  if(m.uid!=null&&Object.hasOwnProperty.call(m,"uid")&&m.uid!=="")
  w.uint32(26).string(m.uid)
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")&&m.namespace!=="")
  w.uint32(34).string(m.namespace)
  if(m.labels!=null&&m.labels.length){
  for(var i=0;i<m.labels.length;++i)
  $Entry.encode(m.labels[i],w.uint32(42).fork(),q+1).ldelim()
  }
  if(m.annotations!=null&&m.annotations.length){
  for(var i=0;i<m.annotations.length;++i)
  $Entry.encode(m.annotations[i],w.uint32(50).fork(),q+1).ldelim()
  }
  if(m.runtimeHandler!=null&&Object.hasOwnProperty.call(m,"runtimeHandler")&&m.runtimeHandler!=="")
  w.uint32(58).string(m.runtimeHandler)
  if(m.linux!=null&&Object.hasOwnProperty.call(m,"linux"))
  $LinuxPodSandbox.encode(m.linux,w.uint32(66).fork(),q+1).ldelim()
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")&&m.pid!==0)
  w.uint32(72).uint32(m.pid)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$PodSandbox.decode = function (r,l,z,q,g){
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
  m=g||new $PodSandbox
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
  if((v=r.string()).length)
  m.id=v
  else
  delete m.id
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.name=v
  else
  delete m.name
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.uid=v
  else
  delete m.uid
  continue
  }
  case 4:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.namespace=v
  else
  delete m.namespace
  continue
  }
  case 5:
  {
  if(u!==2)
  break
  if(!(m.labels&&m.labels.length))
  m.labels=[]
  m.labels.push($Entry.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 6:
  {
  if(u!==2)
  break
  if(!(m.annotations&&m.annotations.length))
  m.annotations=[]
  m.annotations.push($Entry.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 7:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.runtimeHandler=v
  else
  delete m.runtimeHandler
  continue
  }
  case 8:{
  if(u!==2)
  break
  m.linux=$LinuxPodSandbox.decode(r,r.size(),undefined,q+1,m.linux)
  continue
  }
  case 9:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.pid=v
  else
  delete m.pid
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
$PodSandbox.fromObject = function (d,q){
  if(d instanceof $PodSandbox)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.PodSandbox: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $PodSandbox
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
  if(d.uid!=null){
  if(typeof d.uid!=="string"||d.uid.length){
  m.uid=String(d.uid)
  }
  }
  if(d.namespace!=null){
  if(typeof d.namespace!=="string"||d.namespace.length){
  m.namespace=String(d.namespace)
  }
  }
  if(d.labels){
  if(!Array.isArray(d.labels))
  throw TypeError(".nri.pkg.api.v1alpha1.PodSandbox.labels: array expected")
  m.labels=Array(d.labels.length)
  for(var i=0;i<d.labels.length;++i){
  if(!util.isObject(d.labels[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.PodSandbox.labels: object expected")
  m.labels[i]=$Entry.fromObject(d.labels[i],q+1)
  }
  }
  if(d.annotations){
  if(!Array.isArray(d.annotations))
  throw TypeError(".nri.pkg.api.v1alpha1.PodSandbox.annotations: array expected")
  m.annotations=Array(d.annotations.length)
  for(var i=0;i<d.annotations.length;++i){
  if(!util.isObject(d.annotations[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.PodSandbox.annotations: object expected")
  m.annotations[i]=$Entry.fromObject(d.annotations[i],q+1)
  }
  }
  if(d.runtimeHandler!=null){
  if(typeof d.runtimeHandler!=="string"||d.runtimeHandler.length){
  m.runtimeHandler=String(d.runtimeHandler)
  }
  }
  if(d.linux!=null){
  if(!util.isObject(d.linux))
  throw TypeError(".nri.pkg.api.v1alpha1.PodSandbox.linux: object expected")
  m.linux=$LinuxPodSandbox.fromObject(d.linux,q+1)
  }
  if(d.pid!=null){
  if(Number(d.pid)!==0){
  m.pid=d.pid>>>0
  }
  }
  return m
};
$PodSandbox.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.labels=[]
  d.annotations=[]
  }
  if(o.defaults){
  d.id=""
  d.name=""
  d.uid=""
  d.namespace=""
  d.runtimeHandler=""
  d.linux=null
  d.pid=0
  }
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")){
  d.id=m.id
  }
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")){
  d.name=m.name
  }
  if(m.uid!=null&&Object.hasOwnProperty.call(m,"uid")){
  d.uid=m.uid
  }
  if(m.namespace!=null&&Object.hasOwnProperty.call(m,"namespace")){
  d.namespace=m.namespace
  }
  if(m.labels&&m.labels.length){
  d.labels=Array(m.labels.length)
  for(var j=0;j<m.labels.length;++j){
  d.labels[j]=$Entry.toObject(m.labels[j],o,q+1)
  }
  }
  if(m.annotations&&m.annotations.length){
  d.annotations=Array(m.annotations.length)
  for(var j=0;j<m.annotations.length;++j){
  d.annotations[j]=$Entry.toObject(m.annotations[j],o,q+1)
  }
  }
  if(m.runtimeHandler!=null&&Object.hasOwnProperty.call(m,"runtimeHandler")){
  d.runtimeHandler=m.runtimeHandler
  }
  if(m.linux!=null&&Object.hasOwnProperty.call(m,"linux")){
  d.linux=$LinuxPodSandbox.toObject(m.linux,o,q+1)
  }
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")){
  d.pid=m.pid
  }
  return d
};

function $LinuxPodSandbox(p){
  this.namespaces=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$LinuxPodSandbox.prototype.cgroupParent = "";
$LinuxPodSandbox.prototype.namespaces = util.emptyArray;
$LinuxPodSandbox.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.cgroupParent!=null&&Object.hasOwnProperty.call(m,"cgroupParent")&&m.cgroupParent!=="")
  w.uint32(26).string(m.cgroupParent)
  if(m.namespaces!=null&&m.namespaces.length){
  for(var i=0;i<m.namespaces.length;++i)
  $LinuxNamespace.encode(m.namespaces[i],w.uint32(42).fork(),q+1).ldelim()
  }
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$LinuxPodSandbox.decode = function (r,l,z,q,g){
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
  m=g||new $LinuxPodSandbox
  while(r.pos<c){
  var s=r.pos
  var t=r.tag()
  if(t===z){
  z=undefined
  break
  }
  var u=t&7
  switch(t>>>=3){
  case 3:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.cgroupParent=v
  else
  delete m.cgroupParent
  continue
  }
  case 5:
  {
  if(u!==2)
  break
  if(!(m.namespaces&&m.namespaces.length))
  m.namespaces=[]
  m.namespaces.push($LinuxNamespace.decode(r,r.size(),undefined,q+1))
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
$LinuxPodSandbox.fromObject = function (d,q){
  if(d instanceof $LinuxPodSandbox)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.LinuxPodSandbox: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $LinuxPodSandbox
  if(d.cgroupParent!=null){
  if(typeof d.cgroupParent!=="string"||d.cgroupParent.length){
  m.cgroupParent=String(d.cgroupParent)
  }
  }
  if(d.namespaces){
  if(!Array.isArray(d.namespaces))
  throw TypeError(".nri.pkg.api.v1alpha1.LinuxPodSandbox.namespaces: array expected")
  m.namespaces=Array(d.namespaces.length)
  for(var i=0;i<d.namespaces.length;++i){
  if(!util.isObject(d.namespaces[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.LinuxPodSandbox.namespaces: object expected")
  m.namespaces[i]=$LinuxNamespace.fromObject(d.namespaces[i],q+1)
  }
  }
  return m
};
$LinuxPodSandbox.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.namespaces=[]
  }
  if(o.defaults){
  d.cgroupParent=""
  }
  if(m.cgroupParent!=null&&Object.hasOwnProperty.call(m,"cgroupParent")){
  d.cgroupParent=m.cgroupParent
  }
  if(m.namespaces&&m.namespaces.length){
  d.namespaces=Array(m.namespaces.length)
  for(var j=0;j<m.namespaces.length;++j){
  d.namespaces[j]=$LinuxNamespace.toObject(m.namespaces[j],o,q+1)
  }
  }
  return d
};

function $LinuxNamespace(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$LinuxNamespace.prototype.type = "";
$LinuxNamespace.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.type!=null&&Object.hasOwnProperty.call(m,"type")&&m.type!=="")
  w.uint32(10).string(m.type)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$LinuxNamespace.decode = function (r,l,z,q,g){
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
  m=g||new $LinuxNamespace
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
  if((v=r.string()).length)
  m.type=v
  else
  delete m.type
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
$LinuxNamespace.fromObject = function (d,q){
  if(d instanceof $LinuxNamespace)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.LinuxNamespace: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $LinuxNamespace
  if(d.type!=null){
  if(typeof d.type!=="string"||d.type.length){
  m.type=String(d.type)
  }
  }
  return m
};
$LinuxNamespace.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.type=""
  }
  if(m.type!=null&&Object.hasOwnProperty.call(m,"type")){
  d.type=m.type
  }
  return d
};

function $Container(p){
  this.labels=[]
  this.annotations=[]
  this.args=[]
  this.env=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Container.prototype.id = "";
$Container.prototype.podSandboxId = "";
$Container.prototype.name = "";
$Container.prototype.state = 0;
$Container.prototype.labels = util.emptyArray;
$Container.prototype.annotations = util.emptyArray;
$Container.prototype.args = util.emptyArray;
$Container.prototype.env = util.emptyArray;
$Container.prototype.linux = null;
$Container.prototype.pid = 0;
$Container.prototype.image = null;
$Container.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")&&m.id!=="")
  w.uint32(10).string(m.id)
  if(m.podSandboxId!=null&&Object.hasOwnProperty.call(m,"podSandboxId")&&m.podSandboxId!=="")
  w.uint32(18).string(m.podSandboxId)
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")&&m.name!=="")
  w.uint32(26).string(m.name)
  if(m.state!=null&&Object.hasOwnProperty.call(m,"state")&&m.state!==0)
  w.uint32(32).int32(m.state)
  if(m.labels!=null&&m.labels.length){
  for(var i=0;i<m.labels.length;++i)
  $Entry.encode(m.labels[i],w.uint32(42).fork(),q+1).ldelim()
  }
  if(m.annotations!=null&&m.annotations.length){
  for(var i=0;i<m.annotations.length;++i)
  $Entry.encode(m.annotations[i],w.uint32(50).fork(),q+1).ldelim()
  }
  if(m.args!=null&&m.args.length){
  for(var i=0;i<m.args.length;++i)
  w.uint32(58).string(m.args[i])
  }
  if(m.env!=null&&m.env.length){
  for(var i=0;i<m.env.length;++i)
  w.uint32(66).bytes(m.env[i])
  }
  if(m.linux!=null&&Object.hasOwnProperty.call(m,"linux"))
  $LinuxContainer.encode(m.linux,w.uint32(90).fork(),q+1).ldelim()
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")&&m.pid!==0)
  w.uint32(96).uint32(m.pid)
  if(m.image!=null&&Object.hasOwnProperty.call(m,"image"))
  $Image.encode(m.image,w.uint32(178).fork(),q+1).ldelim()
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Container.decode = function (r,l,z,q,g){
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
  m=g||new $Container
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
  if((v=r.string()).length)
  m.id=v
  else
  delete m.id
  continue
  }
  case 2:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.podSandboxId=v
  else
  delete m.podSandboxId
  continue
  }
  case 3:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.name=v
  else
  delete m.name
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
  case 5:
  {
  if(u!==2)
  break
  if(!(m.labels&&m.labels.length))
  m.labels=[]
  m.labels.push($Entry.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 6:
  {
  if(u!==2)
  break
  if(!(m.annotations&&m.annotations.length))
  m.annotations=[]
  m.annotations.push($Entry.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 7:
  {
  if(u!==2)
  break
  if(!(m.args&&m.args.length))
  m.args=[]
  m.args.push(r.string())
  continue
  }
  case 8:
  {
  if(u!==2)
  break
  if(!(m.env&&m.env.length))
  m.env=[]
  m.env.push(r.bytes())
  continue
  }
  case 11:{
  if(u!==2)
  break
  m.linux=$LinuxContainer.decode(r,r.size(),undefined,q+1,m.linux)
  continue
  }
  case 12:{
  if(u!==0)
  break
  if(v=r.uint32())
  m.pid=v
  else
  delete m.pid
  continue
  }
  case 22:{
  if(u!==2)
  break
  m.image=$Image.decode(r,r.size(),undefined,q+1,m.image)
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
$Container.fromObject = function (d,q){
  if(d instanceof $Container)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.Container: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Container
  if(d.id!=null){
  if(typeof d.id!=="string"||d.id.length){
  m.id=String(d.id)
  }
  }
  if(d.podSandboxId!=null){
  if(typeof d.podSandboxId!=="string"||d.podSandboxId.length){
  m.podSandboxId=String(d.podSandboxId)
  }
  }
  if(d.name!=null){
  if(typeof d.name!=="string"||d.name.length){
  m.name=String(d.name)
  }
  }
  if(d.state!==0&&(typeof d.state!=="string"||({ values: {"CONTAINER_UNKNOWN":0,"CONTAINER_CREATED":1,"CONTAINER_PAUSED":2,"CONTAINER_RUNNING":3,"CONTAINER_STOPPED":4} }).values[d.state]!==0)){
  switch(d.state){
  case"CONTAINER_UNKNOWN":
  case 0:
  m.state=0
  break
  case"CONTAINER_CREATED":
  case 1:
  m.state=1
  break
  case"CONTAINER_PAUSED":
  case 2:
  m.state=2
  break
  case"CONTAINER_RUNNING":
  case 3:
  m.state=3
  break
  case"CONTAINER_STOPPED":
  case 4:
  m.state=4
  break
  default:
  if(typeof d.state==="number"&&(d.state|0)===d.state)
  m.state=d.state
  }
  }
  if(d.labels){
  if(!Array.isArray(d.labels))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.labels: array expected")
  m.labels=Array(d.labels.length)
  for(var i=0;i<d.labels.length;++i){
  if(!util.isObject(d.labels[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.labels: object expected")
  m.labels[i]=$Entry.fromObject(d.labels[i],q+1)
  }
  }
  if(d.annotations){
  if(!Array.isArray(d.annotations))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.annotations: array expected")
  m.annotations=Array(d.annotations.length)
  for(var i=0;i<d.annotations.length;++i){
  if(!util.isObject(d.annotations[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.annotations: object expected")
  m.annotations[i]=$Entry.fromObject(d.annotations[i],q+1)
  }
  }
  if(d.args){
  if(!Array.isArray(d.args))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.args: array expected")
  m.args=Array(d.args.length)
  for(var i=0;i<d.args.length;++i){
  m.args[i]=String(d.args[i])
  }
  }
  if(d.env){
  if(!Array.isArray(d.env))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.env: array expected")
  m.env=Array(d.env.length)
  for(var i=0;i<d.env.length;++i){
  if(typeof d.env[i]==="string")
  util.base64.decode(d.env[i],m.env[i]=util.newBuffer(util.base64.length(d.env[i])),0)
  else if(d.env[i].length>=0)
  m.env[i]=d.env[i]
  }
  }
  if(d.linux!=null){
  if(!util.isObject(d.linux))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.linux: object expected")
  m.linux=$LinuxContainer.fromObject(d.linux,q+1)
  }
  if(d.pid!=null){
  if(Number(d.pid)!==0){
  m.pid=d.pid>>>0
  }
  }
  if(d.image!=null){
  if(!util.isObject(d.image))
  throw TypeError(".nri.pkg.api.v1alpha1.Container.image: object expected")
  m.image=$Image.fromObject(d.image,q+1)
  }
  return m
};
$Container.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.labels=[]
  d.annotations=[]
  d.args=[]
  d.env=[]
  }
  if(o.defaults){
  d.id=""
  d.podSandboxId=""
  d.name=""
  d.state=o.enums===String?"CONTAINER_UNKNOWN":0
  d.linux=null
  d.pid=0
  d.image=null
  }
  if(m.id!=null&&Object.hasOwnProperty.call(m,"id")){
  d.id=m.id
  }
  if(m.podSandboxId!=null&&Object.hasOwnProperty.call(m,"podSandboxId")){
  d.podSandboxId=m.podSandboxId
  }
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")){
  d.name=m.name
  }
  if(m.state!=null&&Object.hasOwnProperty.call(m,"state")){
  d.state=o.enums===String?(({ values: {"CONTAINER_UNKNOWN":0,"CONTAINER_CREATED":1,"CONTAINER_PAUSED":2,"CONTAINER_RUNNING":3,"CONTAINER_STOPPED":4} }).values[m.state]===undefined?m.state:({ values: {"CONTAINER_UNKNOWN":0,"CONTAINER_CREATED":1,"CONTAINER_PAUSED":2,"CONTAINER_RUNNING":3,"CONTAINER_STOPPED":4} }).values[m.state]):m.state
  }
  if(m.labels&&m.labels.length){
  d.labels=Array(m.labels.length)
  for(var j=0;j<m.labels.length;++j){
  d.labels[j]=$Entry.toObject(m.labels[j],o,q+1)
  }
  }
  if(m.annotations&&m.annotations.length){
  d.annotations=Array(m.annotations.length)
  for(var j=0;j<m.annotations.length;++j){
  d.annotations[j]=$Entry.toObject(m.annotations[j],o,q+1)
  }
  }
  if(m.args&&m.args.length){
  d.args=Array(m.args.length)
  for(var j=0;j<m.args.length;++j){
  d.args[j]=m.args[j]
  }
  }
  if(m.env&&m.env.length){
  d.env=Array(m.env.length)
  for(var j=0;j<m.env.length;++j){
  d.env[j]=o.bytes===String?util.base64.encode(m.env[j],0,m.env[j].length):o.bytes===Array?Array.prototype.slice.call(m.env[j]):m.env[j]
  }
  }
  if(m.linux!=null&&Object.hasOwnProperty.call(m,"linux")){
  d.linux=$LinuxContainer.toObject(m.linux,o,q+1)
  }
  if(m.pid!=null&&Object.hasOwnProperty.call(m,"pid")){
  d.pid=m.pid
  }
  if(m.image!=null&&Object.hasOwnProperty.call(m,"image")){
  d.image=$Image.toObject(m.image,o,q+1)
  }
  return d
};

function $LinuxContainer(p){
  this.namespaces=[]
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$LinuxContainer.prototype.namespaces = util.emptyArray;
$LinuxContainer.prototype.cgroupsPath = "";
$LinuxContainer.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.namespaces!=null&&m.namespaces.length){
  for(var i=0;i<m.namespaces.length;++i)
  $LinuxNamespace.encode(m.namespaces[i],w.uint32(10).fork(),q+1).ldelim()
  }
  if(m.cgroupsPath!=null&&Object.hasOwnProperty.call(m,"cgroupsPath")&&m.cgroupsPath!=="")
  w.uint32(42).string(m.cgroupsPath)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$LinuxContainer.decode = function (r,l,z,q,g){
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
  m=g||new $LinuxContainer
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
  if(!(m.namespaces&&m.namespaces.length))
  m.namespaces=[]
  m.namespaces.push($LinuxNamespace.decode(r,r.size(),undefined,q+1))
  continue
  }
  case 5:{
  if(u!==2)
  break
  if((v=r.string()).length)
  m.cgroupsPath=v
  else
  delete m.cgroupsPath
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
$LinuxContainer.fromObject = function (d,q){
  if(d instanceof $LinuxContainer)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.LinuxContainer: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $LinuxContainer
  if(d.namespaces){
  if(!Array.isArray(d.namespaces))
  throw TypeError(".nri.pkg.api.v1alpha1.LinuxContainer.namespaces: array expected")
  m.namespaces=Array(d.namespaces.length)
  for(var i=0;i<d.namespaces.length;++i){
  if(!util.isObject(d.namespaces[i]))
  throw TypeError(".nri.pkg.api.v1alpha1.LinuxContainer.namespaces: object expected")
  m.namespaces[i]=$LinuxNamespace.fromObject(d.namespaces[i],q+1)
  }
  }
  if(d.cgroupsPath!=null){
  if(typeof d.cgroupsPath!=="string"||d.cgroupsPath.length){
  m.cgroupsPath=String(d.cgroupsPath)
  }
  }
  return m
};
$LinuxContainer.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.arrays||o.defaults){
  d.namespaces=[]
  }
  if(o.defaults){
  d.cgroupsPath=""
  }
  if(m.namespaces&&m.namespaces.length){
  d.namespaces=Array(m.namespaces.length)
  for(var j=0;j<m.namespaces.length;++j){
  d.namespaces[j]=$LinuxNamespace.toObject(m.namespaces[j],o,q+1)
  }
  }
  if(m.cgroupsPath!=null&&Object.hasOwnProperty.call(m,"cgroupsPath")){
  d.cgroupsPath=m.cgroupsPath
  }
  return d
};

function $Image(p){
  if(p)for(var ks=Object.keys(p),i=0;i<ks.length;++i)if(p[ks[i]]!=null&&ks[i]!=="__proto__")
  this[ks[i]]=p[ks[i]]
}
$Image.prototype.name = "";
$Image.encode = function (m,w,q){
  if(!w)
  w=Writer.create()
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")&&m.name!=="")
  w.uint32(10).string(m.name)
  if(m.$unknowns!=null&&Object.hasOwnProperty.call(m,"$unknowns"))
  for(var i=0;i<m.$unknowns.length;++i)
  w.raw(m.$unknowns[i])
  return w
};
$Image.decode = function (r,l,z,q,g){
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
  m=g||new $Image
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
  if((v=r.string()).length)
  m.name=v
  else
  delete m.name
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
$Image.fromObject = function (d,q){
  if(d instanceof $Image)
  return d
  if(!util.isObject(d))
  throw TypeError(".nri.pkg.api.v1alpha1.Image: object expected")
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var m=new $Image
  if(d.name!=null){
  if(typeof d.name!=="string"||d.name.length){
  m.name=String(d.name)
  }
  }
  return m
};
$Image.toObject = function (m,o,q){
  if(!o)
  o={}
  if(q===undefined)q=0
  if(q>util.recursionLimit)
  throw Error("max depth exceeded")
  var d={}
  if(o.defaults){
  d.name=""
  }
  if(m.name!=null&&Object.hasOwnProperty.call(m,"name")){
  d.name=m.name
  }
  return d
};

export const MESSAGE_TYPES = {
  'Request': $Request as MessageType,
  'Status': $Status as MessageType,
  'Response': $Response as MessageType,
  'Empty': $Empty as MessageType,
  'RegisterPluginRequest': $RegisterPluginRequest as MessageType,
  'ConfigureRequest': $ConfigureRequest as MessageType,
  'ConfigureResponse': $ConfigureResponse as MessageType,
  'FailurePolicy': $FailurePolicy as MessageType,
  'SynchronizeRequest': $SynchronizeRequest as MessageType,
  'SynchronizeResponse': $SynchronizeResponse as MessageType,
  'StateChangeEvent': $StateChangeEvent as MessageType,
  'RunPodSandboxRequest': $RunPodSandboxRequest as MessageType,
  'CreateContainerRequest': $CreateContainerRequest as MessageType,
  'StartContainerRequest': $StartContainerRequest as MessageType,
  'StopContainerRequest': $StopContainerRequest as MessageType,
  'RemoveContainerRequest': $RemoveContainerRequest as MessageType,
  'Entry': $Entry as MessageType,
  'PodSandbox': $PodSandbox as MessageType,
  'LinuxPodSandbox': $LinuxPodSandbox as MessageType,
  'LinuxNamespace': $LinuxNamespace as MessageType,
  'Container': $Container as MessageType,
  'LinuxContainer': $LinuxContainer as MessageType,
  'Image': $Image as MessageType,
};
